package broker

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// sendLocal sends the rows in this process's log.
func (f *follower) sendLocal(ctx context.Context, log Log) error {
	if f.log != log {
		if err := f.enterLog(ctx, log); err != nil || f.log != log {
			return err
		}
	}
	for range chainread.MaxTurns {
		_, next, err := log.Span(ctx)
		if err != nil {
			return err
		}
		err = f.sendBefore(ctx, log, next)
		var notLocal *localtier.NotLocalError
		switch {
		case errors.As(err, &notLocal):
			// Rows leave the disk only after they are absorbed, so the bucket has all before First.
			if err := f.sendPublished(ctx, true); err != nil {
				return err
			}
			f.pos = segment.Later(f.pos, log.pos(notLocal.First))
		case err != nil:
			return err
		default:
			f.pos, f.claim = segment.Later(f.pos, log.pos(next)), new(log.token(next-1))
			return nil
		}
	}
	return chainread.ErrTooManyTurns
}

// sendBefore sends the log's rows before next.
func (f *follower) sendBefore(ctx context.Context, log Log, next segment.Seq) error {
	if f.pos.Seq >= next {
		return nil
	}
	defer func() {
		// If the log is lost from here on, this token shows whether the client's rows survived.
		if f.sent.Epoch == log.chain.Epoch {
			f.claim = new(log.token(max(f.sent.Seq, f.pos.Seq-1)))
		}
	}()
	trims := f.rows.NewTrimFilter(log.chain)
	trims.Strict, trims.FromStart = f.src.failsOnTrim(), !f.hasPosition()
	return f.sendIn(ctx, log.term, trims.Apply(ctx, log.disk().Rows(ctx, f.src.stream(), f.pos.Seq, next-1)))
}

// enterLog moves the follower to a log, after sending what the bucket has. It leaves f.log
// unchanged while its claim in an earlier epoch is undecided.
func (f *follower) enterLog(ctx context.Context, log Log) error {
	if _, _, err := log.Span(ctx); err != nil {
		return err // saves the catalog queries below
	}
	var live segment.Pos
	ok, err := f.sendPublishedBefore(ctx, log.chain, &live)
	if !ok || err != nil {
		return err
	}
	if f.pos.Epoch < log.chain.Epoch {
		f.pos = segment.Later(log.pos(1), live)
	}
	f.log = log
	return nil
}

// sendPublishedBefore prepares the follower for the rows of a chain's owner, which must already be
// serving. It reports false while the follower's claim in an earlier epoch is undecided. If live is
// set, it receives the source's first live position in the chain.
func (f *follower) sendPublishedBefore(ctx context.Context, c segment.Chain, live *segment.Pos) (bool, error) {
	published, err := f.resolveClaim(ctx)
	if err != nil || !published && f.claim.Epoch != c.Epoch {
		return false, err
	}
	// Read before the bucket, which then reports any row below it that this follower missed.
	if live != nil && f.pos.Epoch < c.Epoch {
		if *live, err = f.src.liveIn(ctx, c); err != nil {
			return false, err
		}
	}
	// An undecided claim belongs to the owner's log, or to a term that it continues: an owner serves
	// only after its term has begun, or with the history that it published itself.
	if !published {
		return true, f.deletes.check(ctx, f.catalog)
	}
	return true, f.sendPublished(ctx, true)
}

// resolveClaim reports whether the rows before pos are published. If a takeover dropped rows that
// the client has, the error is a *catalog.ForkedError. If it dropped only other rows, the follower
// moves back to where the log diverged.
func (f *follower) resolveClaim(ctx context.Context) (published bool, err error) {
	if f.claim == nil {
		return true, nil
	}
	chain, err := f.src.chain(ctx, f.claim.Epoch)
	if err != nil {
		return false, err
	}
	row, err := f.catalog.Chain(ctx, chain) // read first, so that the terms cover every absorbed row
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return false, err
	}
	err = f.src.check(ctx, *f.claim)
	var forked *catalog.ForkedError
	switch {
	case errors.As(err, &forked) && (f.sent.Epoch != f.claim.Epoch || f.sent.Seq < forked.Forked):
		f.pos = segment.Pos{Epoch: f.claim.Epoch, Seq: forked.Forked}
	case err != nil:
		return false, err
	case row.NextSeq <= f.claim.Seq:
		return false, nil
	}
	f.claim = nil
	return true, nil
}
