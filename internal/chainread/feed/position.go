package feed

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// place is what a load has at a follower's position.
type place struct {
	page *page // to send,
	err  error // or else the failure that the follower's own read would have met,

	// or else the state of the load, until changed is closed.
	at       chainread.Progress
	reported bool
	changed  <-chan struct{}
}

// locate moves the follower to the oldest load that has its position, or to a new one.
func (f *follower) locate(ctx context.Context) place {
	c := f.feed.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := f.awaited; p != nil {
		f.awaited = nil
		if !p.loadedAt.IsZero() && f.pos.Less(p.next()) {
			return place{page: p}
		}
		if p.err != nil && !errors.Is(p.err, errLoadStopped) && f.sharesFailure() {
			return place{err: p.err}
		}
	}
	l, p := f.findLoad(ctx)
	if l != f.load {
		l.users++
		if f.load != nil {
			f.load.leave()
		}
		f.load = l
	}
	if startsHere := !l.reported && l.at.Next == f.pos && l.at.Claim == f.claim; startsHere {
		f.history.from = l
	}
	if f.Owners != nil {
		l.owners = f.Owners
	}
	if p != nil {
		l.demand(p)
		return place{page: p}
	}
	f.awaited = l.page
	l.demand(l.page)
	return place{at: l.at, reported: l.reported, changed: l.changed}
}

// sharesFailure reports whether a read of the follower's own would have failed as its load has.
func (f *follower) sharesFailure() bool { return f.history.from == f.load && !f.staysAtStart() }

// staysAtStart reports whether the follower wants the first live row from a load that is older than itself. It does
// not take that load's position, because a trim before the request must not fail it.
func (f *follower) staysAtStart() bool { return f.pos == segment.Pos{} && f.load.began.Before(f.began) }

// passTo moves over the positions at which the load has found no row. It reports false if the follower must look for a load again.
func (f *follower) passTo(ctx context.Context, at chainread.Progress) (ok bool, _ error) {
	if f.staysAtStart() {
		f.history.from = f.load
		return true, nil
	}
	// A follower that is ahead waits without queries, unless it may have to tell its client of lost rows.
	isAhead := at.Next.Less(f.pos)
	if unchanged := f.history.next == at.Next && f.history.term == at.Claim.Term; isAhead && unchanged && f.sent == (segment.Pos{}) {
		return true, nil
	}
	if ok, err := f.checkHistory(ctx, at.Claim); !ok {
		return false, err
	}
	f.history.next, f.history.term = at.Next, at.Claim.Term
	if !isAhead {
		f.pos, f.claim, f.history.from = at.Next, at.Claim, f.load
	}
	return true, nil
}

func (f *follower) findLoad(ctx context.Context) (*load, *page) {
	for _, l := range f.feed.loads {
		if p, ok := l.find(f); ok {
			return l, p
		}
	}
	return f.startLoad(ctx), nil
}

// hasNoOwner reports whether the follower's load has resorted to polling.
func (f *follower) hasNoOwner() bool {
	f.feed.cache.mu.Lock()
	defer f.feed.cache.mu.Unlock()
	return f.load.at.Source == chainread.FromPolls && f.load.at.State != chainread.Reading
}

func (f *follower) leaveLoad() {
	f.feed.cache.mu.Lock()
	defer f.feed.cache.mu.Unlock()
	if f.load != nil {
		f.load.leave()
	}
}

// history is what a follower knows about its claim.
type history struct {
	// from is the load that has reached the position. Its read checks that the later rows continue it.
	from    *load
	checked bool // the client's token was in the history when the follow began
	// next and term are where the load was at the last check.
	next segment.Pos
	term segment.Term
}

// checkHistory reports whether the follower can take a position from its load, which has the given claim there.
// Two claims are in one history if their terms are equal, or if neither has been dropped.
func (f *follower) checkHistory(ctx context.Context, theirs segment.Token) (ok bool, _ error) {
	if f.history.from == f.load {
		return true, nil
	}
	sameTerm := f.claim.Epoch == theirs.Epoch && f.claim.Term == theirs.Term
	if !sameTerm || !f.history.checked {
		if err := f.checkClaim(ctx, f.claim); err != nil {
			return false, f.afterFailure(err)
		}
		f.history.checked = true
	}
	if sameTerm {
		return true, nil
	}
	err := f.checkClaim(ctx, theirs)
	if err == nil {
		return true, nil
	}
	if chainread.IsOutage(err) || ctx.Err() != nil {
		return false, err
	}
	f.feed.cache.mu.Lock()
	defer f.feed.cache.mu.Unlock()
	f.load.discard() // each of its followers then meets the error, if it is affected
	return false, nil
}

func (f *follower) checkClaim(ctx context.Context, claim segment.Token) error {
	if claim == (segment.Token{}) {
		return nil
	}
	return f.feed.cache.reader.CheckToken(ctx, f.Of, claim)
}

// afterFailure moves the follower and returns nil if an error concerns no row that the client has or relies on.
func (f *follower) afterFailure(err error) error {
	f.history = history{checked: f.history.checked}
	if fork, ok := errors.AsType[*catalog.ForkedError](err); ok {
		first := segment.Pos{Epoch: fork.Token.Epoch, Seq: fork.Forked}
		if hasLostRows := f.sent.Epoch == first.Epoch && f.sent.Seq >= first.Seq; hasLostRows {
			return err
		}
		if isBareStart := f.Range.Token == nil && f.Range.Start == nil; isBareStart {
			first = segment.Later(first, f.Range.From)
		}
		f.pos, f.claim = segment.Earlier(f.pos, first), segment.Token{}
		return nil
	}
	hasPosition := f.Range.From != segment.Pos{} || f.sent != segment.Pos{}
	gone, _ := errors.AsType[*coldload.ReadError](err)
	if !hasPosition && errors.Is(err, forgotten.ErrGap) && gone != nil && f.pos.Less(gone.First) {
		f.pos = gone.First
		return nil
	}
	return err
}
