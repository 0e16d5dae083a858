package chainread

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// keptUpWithin is the longest round after which a follow counts as reading only new rows.
const keptUpWithin = 10 * time.Second

// readWithoutOwner delivers the published rows and the mirrored ones, as of the polls that all follows share.
func (f *following) readWithoutOwner(ctx context.Context, _ error) error {
	f.log = logID{}
	tail := f.mirrored.tail(ctx, f.chain)
	switch claim := f.last; {
	case claim.Term == 0:
	case claim.Epoch != f.chain.Epoch || claim.Term != tail.term:
		published, err := f.resolveClaim(ctx)
		if !published { // the chain's owner has not published as far as this read has got
			return err
		}
	case claim.Seq < tail.absorbed:
		f.last.Term = 0
	}
	t, err := f.view.tips.get(ctx, f.of, tail.absorbPoll)
	if err != nil {
		return err
	}
	if f.last.Term == 0 {
		err = f.readToTip(ctx, t)
	} else {
		err = f.observeTip(ctx, t)
	}
	if err != nil {
		return err
	}
	if hasNewRows := tail.absorbed < tail.next && f.next.Less(tail.pos(tail.next)); hasNewRows {
		if err := f.readMirrored(ctx, &tail); err != nil {
			return err
		}
	}
	return tail.err
}

// resolveClaim reports whether the rows before the position are published. It fails if a takeover has dropped some.
func (f *following) resolveClaim(ctx context.Context) (published bool, _ error) {
	claim := f.last
	if claim.Term == 0 {
		return true, nil
	}
	chain, err := f.view.ChainIn(ctx, f.of, claim.Epoch)
	if err != nil {
		return false, err
	}
	row, err := f.view.Catalog.Chain(ctx, chain) // read first, so that the terms cover every absorbed row
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	f.unverified = &claim
	if err := f.verify(ctx); err != nil {
		return false, err
	}
	if row.NextSeq <= claim.Seq {
		return false, nil
	}
	f.last.Term = 0
	return true, nil
}

// readToTip delivers the published rows before a tip.
func (f *following) readToTip(ctx context.Context, t tip) error {
	err := f.readToTipOnce(ctx, t)
	for range MaxTurns {
		if wasForgotten := f.q.Stream != "" && errors.Is(err, catalog.ErrNotFound); !wasForgotten {
			break
		}
		if t, err = f.view.tipOf(ctx, f.of); err == nil {
			err = f.readToTipOnce(ctx, t)
		}
	}
	return err
}

func (f *following) readToTipOnce(ctx context.Context, t tip) error {
	polled := time.Now().Add(-f.view.Poll) // a shared poll can be this old
	if err := f.observeTip(ctx, t); err != nil {
		return err
	}
	exists := t.next != segment.Pos{}
	if !exists {
		if err := f.checkAbsent(ctx); err != nil {
			return err
		}
	}
	if f.next.Less(t.next) {
		f.q.wasListed = true
		err := f.readBucketBefore(ctx, t.next)
		if f.q.wasListed = false; err != nil {
			return err
		}
		f.reach(0, t.next)
	}
	if t.closed {
		return ErrChainEnded
	}
	f.watch.caughtUp(polled, exists)
	f.keptUp = time.Since(f.started) < keptUpWithin
	return nil
}

func (f *following) readBucketBefore(ctx context.Context, end segment.Pos) error {
	release, err := f.q.Follow.Admit(ctx, f.keptUp)
	if err != nil {
		return err
	}
	defer release()
	f.q.To, f.liveAt = segment.Pos{Epoch: end.Epoch, Seq: end.Seq - 1}, time.Now()
	defer func() { f.q.To = segment.Pos{} }()
	return f.readBucket(ctx)
}

// readMirrored continues a read that has all rows before tail.absorbed. They are lost only with the catalog or
// by an operator's decision, which their term then shows.
func (f *following) readMirrored(ctx context.Context, tail *mirrorTail) error {
	if err := f.checkSameStream(ctx, tail); err != nil {
		return err
	}
	if err := f.verify(ctx); err != nil {
		return err
	}
	f.reach(tail.term, tail.pos(tail.absorbed))
	if first := tail.pos(tail.first); f.next.Less(first) { // the poll did not keep these rows
		defer f.inTerm(tail.term)()
		if err := f.readBucketBefore(ctx, first); err != nil {
			return err
		}
		f.reach(tail.term, first)
		f.report(Reading)
	}
	liveAt := tail.liveAt
	if !liveAt.After(f.began) {
		liveAt = time.Time{}
	}
	rows := f.newTrimFilter(liveAt).Apply(ctx, tail.rows(f.q.Stream, f.next.Seq))
	if _, err := (chainSource{f.Read}).deliver(ctx, tail.term, 0, rows); err != nil {
		return err
	}
	f.reach(tail.term, tail.pos(tail.next))
	return nil
}
