package broker

import (
	"context"
	"iter"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/localtier"
)

// Follow sends a stream's rows to out, in order and each once, and waits for new ones. It returns
// nil once r.Limit rows are sent, and leaves the last Flush to the caller. It fails with
// coldload.ErrDeleted if the stream is deleted meanwhile, or has been since the row that r resumes after.
func (s *Session) Follow(ctx context.Context, stream string, r Range, out feed.Sink) error {
	if err := s.checkStreamRead(ctx, stream, &r); err != nil {
		return err
	}
	var resume *Range
	if r.FromEnd {
		if err := s.seekFollower(ctx, stream, &r); err != nil {
			return err
		}
		resume = &Range{From: r.From, Start: r.Start}
	}
	ctx, release := s.rows.WatchDeletes(ctx, stream, lastReceived(&r))
	defer release()
	return s.follow(ctx, chainread.Selection{Stream: stream}, r, out, resume)
}

// FollowRows is Follow as an iterator, for callers in this process.
func (s *Session) FollowRows(ctx context.Context, stream string, r Range, started func(Start)) iter.Seq2[Row, error] {
	return feed.Rows(func(out feed.Sink) error { return s.Follow(ctx, stream, r, out) }, started)
}

// FollowShard is Follow for all streams of a shard. It ends with ErrChainEnded after the last row
// of a closed chain.
func (s *Session) FollowShard(ctx context.Context, ref ShardRef, r Range, out feed.Sink) error {
	c := s.Chain(ref)
	if err := s.checkShardRead(ctx, c, &r); err != nil {
		return err
	}
	return s.follow(ctx, chainread.Selection{Chain: c}, r, out, nil)
}

func (s *Session) seekFollower(ctx context.Context, stream string, r *Range) error {
	release, err := s.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	if r.Filter != nil && r.Tail > 0 {
		return s.seekLastMatches(ctx, stream, r)
	}
	return s.followerView().SeekFollow(ctx, stream, r)
}

// followerView asks no owner at a reader, whose followers get their rows from the bucket and the mirror.
func (s *Session) followerView() *chainread.View {
	if s.Forwards() {
		return s.view()
	}
	return s.localView()
}

func (s *Session) follow(ctx context.Context, of chainread.Selection, r Range, out feed.Sink, resume *Range) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	view := s.followerView()
	if err := view.CheckLosses(ctx, &chainread.Query{Stream: of.Stream, Chain: of.Chain, Range: r}); err != nil {
		return err
	}
	q := feed.Request{Of: of, Range: r, Owners: view.Owners, Account: s.Account()}
	if s.caller.Forwarding == ForwardDone {
		q.Check = func(ctx context.Context) error { return s.checkServes(ctx, of) }
		if err := q.Check(ctx); err != nil {
			return err
		}
	}
	q.Start = Start{Origin: view.FollowOrigin(ctx, of), Resume: resume}
	return s.feeds.Follow(ctx, &q, out)
}

// checkServes ends a forwarded follow once the shard has moved. The writer that asked finds the next owner.
func (b *Broker) checkServes(ctx context.Context, of chainread.Selection) error {
	log := b.rows.LogOf(b.rows.NewestChain(of))
	if !log.Exists() {
		return localtier.ErrNotOwner
	}
	if _, _, err := log.Span(ctx); chainread.LogStopped(err) {
		return localtier.ErrNotOwner
	}
	return nil
}
