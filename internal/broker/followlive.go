package broker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/strandline/strandline/segment"
)

// sendLive sends a feed's new rows as they arrive. It returns nil when the follower needs another
// round, because the source has ended or the follower has fallen behind a local one.
func (f *follower) sendLive(ctx context.Context, l *live) error {
	f.mirrored.Stop()
	for {
		var err error
		switch step := l.stepAt(f.pos); {
		case step.page != nil:
			var current bool
			if current, err = f.feed.isLive(ctx, step.page, f.liveAt()); current {
				err = f.sendPage(ctx, step.page)
			} else if err == nil {
				err = f.catchUp(ctx, l, step.page.next)
			}
		case step.missing != segment.Pos{}:
			err = f.catchUp(ctx, l, step.missing)
		case step.changed != nil:
			if err = f.flush(); err == nil {
				err = f.awaitClosed(ctx, step.changed)
			}
		default:
			if l.log.Exists() && f.pos.Less(step.end) {
				f.pos, f.claim = step.end, new(l.log.token(step.end.Seq-1))
			}
			return nil
		}
		f.round, f.failing = time.Now(), time.Time{}
		if errors.Is(err, errNextRound) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

var errNextRound = errors.New("the follower must read from another source")

// catchUp sends the rows before a position from the owner, which applies trims to them.
func (f *follower) catchUp(ctx context.Context, l *live, before segment.Pos) error {
	if l.log.Exists() {
		return errNextRound
	}
	if f.readFromOwner(ctx, l, before) {
		f.pos = segment.Later(f.pos, before)
		return nil
	}
	// The bucket reports a trim or a loss in its own terms, once it has these rows.
	f.relayAfter = time.Now().Add(liveRetry)
	return cmp.Or(f.sinkErr, errNextRound)
}

// readFromOwner reports whether it sent every row before a position.
func (f *follower) readFromOwner(ctx context.Context, l *live, before segment.Pos) bool {
	ctx, stop := f.peers.whileOwner(ctx, l.chain, l.owner)
	defer stop()
	before.Seq--
	up, err := f.peers.remote.Read(ctx, l.owner, f.caller, RemoteRead{Stream: f.src.stream(), Chain: l.chain, Range: Range{From: f.pos, To: before}})
	if err != nil {
		return false
	}
	defer up.Close()
	if start := up.Start(); start.Term != l.term || start.Chain != l.chain {
		return false
	}
	for {
		row, err := up.Next()
		if err != nil || row.Epoch != l.chain.Epoch {
			return errors.Is(err, io.EOF)
		}
		row.Term = l.term
		f.claim = new(row.Token())
		if f.sinkErr = f.sendRow(ctx, &row); f.sinkErr != nil {
			return false
		}
	}
}

// localLive returns the shared reader of a log's new rows, or nil.
func (f *follower) localLive(ctx context.Context, log Log) *live {
	b, src := f.Broker, f.src
	return f.feed.liveFrom(ctx, liveOrigin{chain: log.chain, log: log}, func(ctx context.Context, l *live) { b.fillFromLog(ctx, l, src) })
}

// relay returns the shared upstream from the source's owner, or nil if it has no reachable one.
func (f *follower) relay(ctx context.Context) *live {
	if time.Now().Before(f.relayAfter) {
		return nil
	}
	s, src := f.Session, f.src
	chain, owner := s.remoteOwner(ctx, src)
	if owner == "" || f.pos.Epoch > chain.Epoch {
		return nil
	}
	return f.feed.liveFrom(ctx, liveOrigin{chain: chain, owner: owner}, func(ctx context.Context, l *live) { s.fillFromOwner(ctx, l, src) })
}

// remoteOwner returns a source's open chain, and its owner's address if the session may read from there.
func (s *Session) remoteOwner(ctx context.Context, src source) (segment.Chain, string) {
	if !s.Forwards() {
		return segment.Chain{}, ""
	}
	chain := src.newestChain()
	return chain, s.peers.recentOwner(ctx, chain)
}

// sendRelayed sends what the bucket has, then the owner's new rows. It reports false if the
// follower cannot use the upstream yet.
func (f *follower) sendRelayed(ctx context.Context, l *live) (bool, error) {
	if ok, err := f.sendPublishedBefore(ctx, l.chain, nil); !ok || err != nil {
		return false, err
	}
	// Rows of a replaced owner must not follow published rows of its successor.
	if row, err := f.catalog.Chain(ctx, l.chain); err != nil || row.Term != l.term {
		return false, err
	}
	return true, f.sendLive(ctx, l)
}

// seekAtOwner replaces a range's tail with the position that the stream's owner finds.
func (s *Session) seekAtOwner(ctx context.Context, src source, r *Range) (found bool) {
	if src.log().Exists() {
		return false
	}
	chain, owner := s.remoteOwner(ctx, src)
	if owner == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.HoldLimit())
	defer cancel()
	up, err := s.peers.remote.Read(ctx, owner, s.caller, RemoteRead{Stream: src.stream(), Chain: chain, Range: *r, Follow: true})
	if err != nil {
		return false
	}
	defer up.Close()
	at := up.Start().Resume
	if at != nil && r.From.Less(at.From) {
		r.From, r.Token, r.Start = at.From, nil, at.Start
	}
	return at != nil
}
