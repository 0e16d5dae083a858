package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A follower works in rounds. At the chain's owner a round reads the local log, and on another
// writer it reads the bucket and then the owner. Either way it goes on with the new rows that all
// followers share (live.go). Without an owner to read from, a round reads the bucket and the
// mirror, and waits for the next poll of either. A follower keeps its position and, while that depends on
// unpublished rows, a token that shows whether a takeover dropped them.

const (
	// HeartbeatEvery is the longest time for which a follower's sink receives nothing.
	HeartbeatEvery = 15 * time.Second
	// followPause is the longest time for which new rows are held, so that one delivery covers many
	// commits; see followPace. It also separates the rounds of a follower that has fallen behind.
	followPause = 20 * time.Millisecond
	// followPatience is how long a follower retries while the catalog or bucket is unreachable.
	followPatience = 30 * time.Second
)

var errLimit = errors.New("the follower wants no more rows")

// Follow sends a stream's rows to out, in order and each once, and waits for new ones. It returns
// nil once r.Limit rows are sent, and leaves the last Flush to the caller. It fails with
// coldload.ErrDeleted if the stream is deleted meanwhile, or has been since the row that r resumes after.
func (s *Session) Follow(ctx context.Context, stream string, r Range, out Sink) error {
	if err := s.checkStreamRead(ctx, stream, &r); err != nil {
		return err
	}
	src := &streamSource{s.epoch, stream}
	var resume *Range
	if r.FromEnd {
		if err := s.seekFollower(ctx, src, &r); err != nil {
			return err
		}
		resume = &Range{From: r.From, Start: r.Start}
	}
	if err := s.localView().CheckLosses(ctx, &chainread.Query{Stream: stream, Range: r}); err != nil {
		return err
	}
	return s.follow(ctx, src, &r, out, resume)
}

// FollowShard is Follow for all streams of a shard. It ends with ErrChainEnded after the last row
// of a closed chain.
func (s *Session) FollowShard(ctx context.Context, ref ShardRef, r Range, out Sink) error {
	c := s.Chain(ref)
	if err := s.checkShardRead(ctx, c, &r); err != nil {
		return err
	}
	if err := s.localView().CheckLosses(ctx, &chainread.Query{Chain: c}); err != nil {
		return err
	}
	return s.follow(ctx, &chainSource{s.epoch, c}, &r, out, nil)
}

func (s *Session) seekFollower(ctx context.Context, src source, r *Range) error {
	release, err := s.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	if r.Filter != nil && r.Tail > 0 {
		return s.seekLastMatches(ctx, src.stream(), r)
	}
	if !s.seekAtOwner(ctx, src, r) {
		_, err = s.localView().SeekEnd(ctx, src.stream(), r, true)
	}
	return err
}

// follower is one call of Follow or FollowShard.
type follower struct {
	*Session
	src  source
	out  Sink
	feed *feed

	commits chainread.Commits
	before  *txn.View // the outcomes when the round began

	mirrored *mirrorWatch
	tipAfter int64 // it needs a tip from a later poll; see mirrorTail.absorbPoll

	began   time.Time
	since   time.Time // lets the first read of the bucket skip older rows
	minTime int64     // earlier rows are omitted
	left    int       // rows until the limit

	// pos is the position before which no row is missing. Zero is the first live row.
	pos       segment.Pos
	sent      segment.Pos // the last row that the client has
	resumed   bool        // the client gave a position
	watch     streamWatch
	deletes   *deleteWatch // nil for a shard
	lastTip   tip          // see observeTip
	lastTipAt time.Time
	// claim is the token that pos depends on, until that is known to be published.
	claim      *segment.Token
	log        Log       // the log that pos is in; none means the bucket
	relayAfter time.Time // when it may read from another writer again
	sinkErr    error     // why readFromOwner could not send a row
	current    bool      // it kept up with the bucket in its last round

	round   time.Time // when the last round began
	failing time.Time // when rounds began to fail, or zero

	accepted bool      // the sink has been flushed or has received a row
	buffered bool      // the sink has received rows since it was flushed
	flushed  time.Time // when the client last received something
}

func (s *Session) follow(ctx context.Context, src source, r *Range, out Sink, resume *Range) error {
	left := cmp.Or(r.Limit, math.MaxInt)
	if r.Filter != nil {
		out, left = &filteredSink{Sink: out, ctx: ctx, filter: s.rows.NewRowFilter(r.Filter), left: left, heard: time.Now()}, math.MaxInt
	}
	defer s.tips.hold(src.key())()
	feed, leave := s.feeds.join(src.key(), out.Format(), s.opts.Stopping)
	defer leave()
	now := time.Now()
	f := &follower{
		Session: s, src: src, out: out, feed: feed, began: now, flushed: now,
		since: r.Since, minTime: coldload.Bounds{Since: r.Since}.MinTime(), left: left, pos: r.From, claim: r.Start,
		resumed: r.From != segment.Pos{}, commits: s.rows.NewCommits(),
	}
	f.mirrored = s.mirrorTails.watch(src.stream())
	defer f.mirrored.Stop()
	if r.Token != nil {
		f.claim, f.sent = r.Token, r.Token.Pos()
	}
	var release func()
	ctx, f.deletes, release = s.deletes.watch(ctx, src.stream(), lastReceived(r))
	defer release()
	out.Start(Start{Origin: f.findOrigin(ctx), Resume: resume})
	ctx, end := feed.untilStop(ctx)
	defer end()
	if err := f.run(ctx); !errors.Is(err, errLimit) {
		return err
	}
	return nil
}

func (f *follower) findOrigin(ctx context.Context) Origin {
	c, err := f.src.chain(ctx, f.number)
	if err != nil {
		return Origin{} // the first round reports the error
	}
	if log := f.LogOf(c); log.Exists() && f.serves(ctx, c) {
		return Origin{Chain: c, Term: log.term}
	}
	if l := f.relay(ctx); l != nil {
		return Origin{Chain: l.chain, Term: l.term, Owner: l.owner}
	}
	origin := f.rows.ChainOrigin(ctx, c)
	return origin
}

// untilStop returns a context that also ends when the process begins to stop.
func (f *feed) untilStop(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(f.open, func() {
		cancel(fmt.Errorf("%w: reconnect to this or another server and resume after the last token", ErrStopping))
	})
	return ctx, func() { unwatch(); cancel(nil) }
}

func (f *follower) run(ctx context.Context) error {
	for {
		f.round, f.before = time.Now(), f.Outcomes().Cached()
		fromOwner, err := f.sendRound(ctx)
		held := errors.Is(err, ErrOpenTransaction)
		if held {
			err = f.awaitOutcome(ctx)
			f.round, f.failing = time.Now(), time.Time{}
		}
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case held && err == nil, errors.Is(err, chainread.ErrReread):
			continue
		case err == nil, awaitsRegistration(err):
			f.failing = time.Time{}
		case !f.accepted || !IsOutage(err):
			return err
		case f.failing.IsZero():
			f.failing = f.round
		case f.round.Sub(f.failing) > followPatience:
			return err
		}
		if err := f.wait(ctx, fromOwner && err == nil); err != nil {
			return err
		}
	}
}

// awaitsRegistration reports whether a read needs an uploaded slot that the catalog lacks. A
// follower gets its rows once a writer or an auditor registers it, and misses none by waiting.
func awaitsRegistration(err error) bool {
	var pending *witness.UnregisteredError
	return errors.As(err, &pending)
}

// sendRound reports whether it read from the chain's owner.
func (f *follower) sendRound(ctx context.Context) (fromOwner bool, err error) {
	if log := f.src.log(); log.Exists() && f.pos.Epoch <= log.chain.Epoch {
		l := f.localLive(ctx, log) // started first, so that it has every row that sendLocal leaves
		if err = f.sendLocal(ctx, log); err == nil && l != nil && f.log == log {
			err = f.sendLive(ctx, l)
		}
		if !chainread.LogStopped(err) {
			return f.log == log, err
		}
	}
	f.log = Log{}
	if f.caller.Forwarding == ForwardDone {
		return false, localtier.ErrNotOwner // the writer that asked finds the next owner
	}
	if l := f.relay(ctx); l != nil {
		return f.sendRelayed(ctx, l)
	}
	return false, f.sendWithoutOwner(ctx)
}

func (f *follower) sendRow(ctx context.Context, row *Row) error {
	if ctx.Err() != nil { // as in sendPage
		return context.Cause(ctx)
	}
	pos := segment.Pos{Epoch: row.Epoch, Seq: row.Seq}
	if pos.Less(f.pos) {
		return nil
	}
	if row.Time < f.minTime {
		f.pos = pos.Next()
		return nil
	}
	if ok, err := f.admit(ctx, row.Stream, chainread.TagOf(&row.ShardRow, f.before), row.Token(), false); !ok {
		return err
	}
	f.accepted, f.buffered = true, true
	if err := f.out.Row(row); err != nil {
		return err
	}
	f.pos, f.sent = pos.Next(), pos
	if f.left--; f.left == 0 {
		return errLimit
	}
	return nil
}

func (f *follower) flush() error {
	if f.accepted && !f.buffered {
		return nil
	}
	f.accepted, f.buffered, f.flushed = true, false, time.Now()
	return f.out.Flush()
}

func (f *follower) heartbeatAt() time.Time { return f.flushed.Add(HeartbeatEvery) }

func (f *follower) heartbeat() error {
	f.accepted, f.buffered, f.flushed = true, false, time.Now()
	return f.out.Heartbeat()
}

// wait pauses between two rounds: briefly, or until the next poll of the catalog, or until
// there are new mirrored rows.
func (f *follower) wait(ctx context.Context, briefly bool) error {
	if err := f.flush(); err != nil {
		return err
	}
	pause := followPause
	if !briefly {
		_, pause = f.tips.turn(f.src.key())
	}
	defer time.AfterFunc(pause, f.mirrored.notify).Stop()
	return f.awaitClosed(ctx, f.mirrored.wake)
}

// awaitClosed sends heartbeats until a channel is closed or has a value.
func (f *follower) awaitClosed(ctx context.Context, ch <-chan struct{}) error {
	for {
		select {
		case <-ch:
			wakeup.Yield(ctx)
			return nil
		case <-time.After(time.Until(f.heartbeatAt())):
			if err := f.heartbeat(); err != nil {
				return err
			}
		case <-ctx.Done():
			wakeup.Yield(ctx) // the last follower to leave a feed waits for it to stop
			return context.Cause(ctx)
		}
	}
}
