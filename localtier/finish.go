package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
)

// finish is step 4, after the absorb: shared acknowledgements go out, CHECKPOINT
// advances, and the next segment may be sent.
func (s *shardLog) finish(ctx context.Context, seg wal.SealedSegment) error {
	if err := s.rollback.checkAfterLapse(ctx); err != nil {
		return err
	}
	// Acknowledgements come first: they rest on the catalog or a stored slot, not on CHECKPOINT.
	if !s.progress.isStored(seg.ID) {
		s.sealer.Uploaded()
	}
	s.absorbedThrough(seg)
	catchingUp := s.progress.isStored(seg.ID + 1)
	frequent := catchingUp || s.sealer.Window() <= sealing.ShortWindow
	if frequent && s.checkpoints.postpone(seg.End(), time.Now()) {
		return nil
	}
	// A crash here leaves CHECKPOINT behind the chain row: resume brings it up.
	if err := s.wal.Checkpoint(ctx, seg.End()); err != nil {
		if errors.Is(err, wal.ErrClosed) {
			return err
		}
		// It only holds back housekeeping; the next one says more.
		s.NoteFailure("write CHECKPOINT", err)
	}
	return s.at(StepCheckpointed)
}

// lazyCheckpoint leaves CHECKPOINT, which takes two fsyncs, to housekeeping while uploads are frequent.
type lazyCheckpoint struct {
	last    time.Time // this and streak belong to the publisher
	streak  int
	pending atomic.Pointer[wal.Offset]
}

func (c *lazyCheckpoint) postpone(end wal.Offset, now time.Time) bool {
	if now.Sub(c.last) >= DefaultSharedWindow {
		c.streak = 0
	}
	if c.last, c.streak = now, c.streak+1; c.streak <= sealing.BusySeals {
		return false
	}
	c.pending.Store(&end)
	return true
}

func (s *shardLog) catchUpCheckpoint(ctx context.Context) {
	if end := s.checkpoints.pending.Load(); end != nil {
		if err := s.wal.Checkpoint(ctx, *end); err == nil {
			s.checkpoints.pending.CompareAndSwap(end, nil)
		} else if ctx.Err() == nil {
			s.NoteFailure("write CHECKPOINT", err)
		}
	}
}

// absorbedThrough takes the segment off the queue and wakes who waits for it.
func (s *shardLog) absorbedThrough(seg wal.SealedSegment) {
	s.receipts.NotePublished(seg.Next)
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sealed) > 0 && p.sealed[0].ID == seg.ID {
		p.sealed = p.sealed[1:]
		p.sealedBytes.Add(-seg.Bytes)
	}
	p.dropPlaced(seg.ID)
	p.absorbed = max(p.absorbed, seg.ID)
	p.stored = max(p.stored, seg.ID)
	s.mirror.ReleaseLocked(seg.ID)
	p.lastErr, p.lastAbsorbed = nil, s.now()
	p.broadcast()
}

// auditStop records a fence or a halt where everybody looks. The shard stops
// whether or not that works.
func (s *shardLog) auditStop(ctx context.Context, why error) {
	kind := "damage"
	if errors.Is(why, ErrFenced) {
		kind = "fenced"
	} else if errors.Is(why, ErrRolledBack) {
		kind = "rolled-back"
	}
	if err := s.catalog.Audit(ctx, kind, s.chain.String(), why.Error()); err != nil {
		s.log.Warn("could not record why the shard stopped", "chain", s.chain.String(), "error", fmt.Errorf("audit: %w", err))
	}
}
