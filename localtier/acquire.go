package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/segment"
)

// acquire takes the chain with an empty directory: steps 1 to 4 of 03 §3.
func (s *shardLog) acquire(ctx context.Context, before catalog.ChainRow) error {
	row, err := s.acquireTerm(ctx, before, false)
	if err != nil {
		return err
	}
	// A crash from here on leaves an empty directory, which never resumes: the next
	// start takes another term and comes by here again.
	if err := s.partitions.TakeLanes(ctx, s.shards, s.term); err != nil {
		return err
	}
	if before.Owner != uuid.Nil {
		if row, err = s.takeOver(ctx, row, false); err != nil {
			return err
		}
	} else {
		s.carried.restart(row.Consumers, nil) // the epoch before left them
	}
	if err := s.mirrorMark.Take(ctx, false); err != nil {
		return err
	}
	if err := s.rollback.confirmTerm(ctx, row, s.seen.Owner); err != nil {
		return err
	}
	if err := s.acks.Begin(ctx, row.NextSeq); err != nil {
		return err
	}
	start := segment.Start{
		Chain: s.chain, ID: row.AbsorbedEnd, Base: row.NextSeq, Prev: row.LastUUID, Created: s.now().UnixNano(),
	}
	s.fillStart(&start)
	s.begin(row, row.AbsorbedEnd-1, nil)
	s.index.startAt(row.NextSeq)
	// On a log without segments this writes CHECKPOINT for what stands before it.
	if err := s.wal.StartSegment(ctx, start); err != nil {
		return fmt.Errorf("begin the first segment: %w", err)
	}
	return nil
}

// takeOver stops the owner before: absorb what it published, publish what it mirrored, then fence.
// A chain that nobody owned has nobody to stop. One that was closed meanwhile is over.
func (s *shardLog) takeOver(ctx context.Context, row catalog.ChainRow, closing bool) (catalog.ChainRow, error) {
	row, err := s.absorbStanding(ctx, row)
	if err == nil {
		row, err = s.publishMirrored(ctx, row)
	}
	switch {
	case err != nil:
		return row, err
	case row.Closed && closing:
		return row, nil
	case row.Closed:
		return row, s.leaveClosed(ctx, row)
	}
	return s.fence(ctx, row, closing)
}

// inherit takes over what the chain carries: consumers from its row, producers from the
// last slot that stands (else they are forgotten).
func (s *shardLog) inherit(ctx context.Context, row catalog.ChainRow) error {
	err := s.carried.fromSlot(ctx, s.catalog, s.bucket, row)
	if !segment.IsStructural(err) {
		return err
	}
	// That it was absorbed is in the catalog; what became of it is for fsck to say.
	return s.catalog.Audit(ctx, "damage", s.chain.String(), "producer state was lost: "+err.Error())
}

// An owner that has left more than usualUnabsorbed slots may be storing further ones faster than they are
// absorbed. Its successor then makes it pause, and does so again after every absorbsPerPause transactions.
const usualUnabsorbed, absorbsPerPause = 1, 32

// absorbAfterLostRace is absorbStanding after the old owner has won the race for a position.
func (s *shardLog) absorbAfterLostRace(ctx context.Context, row catalog.ChainRow) (catalog.ChainRow, error) {
	if err := s.rollback.pauseOldOwner(ctx); err != nil {
		return row, err
	}
	return s.absorbStanding(ctx, row)
}

// absorbStanding is step 2: every slot that stands from absorbed_end on.
func (s *shardLog) absorbStanding(ctx context.Context, row catalog.ChainRow) (catalog.ChainRow, error) {
	for limit := usualUnabsorbed + 1; ; limit = absorbsPerPause {
		_, more, err := absorb.AtMost(ctx, s.catalog, s.bucket, s.chain, s.caller(), limit)
		if err != nil {
			return row, s.takeoverError("absorb published slots", err)
		}
		if !more {
			break
		}
		if err := s.rollback.pauseOldOwner(ctx); err != nil {
			return row, err
		}
	}
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return row, err
	}
	return row, s.checkNotOvertaken(row.Term)
}

// checkNotOvertaken fails if a takeover has read the state of a later term. It must not build on
// that state: its next upload would take the position that the live owner needs.
func (s *shardLog) checkNotOvertaken(seen segment.Term) error {
	if seen <= s.term {
		return nil
	}
	return s.takeoverError("take over the chain", fmt.Errorf("%w: term %d has replaced term %d", catalog.ErrFenced, seen, s.term))
}

// takeoverError tells a chain that somebody else took meanwhile from the rest.
func (s *shardLog) takeoverError(doing string, err error) error {
	if errors.Is(err, catalog.ErrFenced) && !errors.Is(err, ErrHeld) {
		return s.refuse(ErrHeld, err, "another writer acquired the chain at the same time; restart this writer")
	}
	return fmt.Errorf("%s: %w", doing, err)
}

func (s *shardLog) caller() absorb.Caller { return absorb.Caller{Owner: s.owner, Term: s.term} }
