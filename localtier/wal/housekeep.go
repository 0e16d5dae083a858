package wal

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/segment"
)

// NoFloor is a retain floor that holds nothing back.
const NoFloor = segment.ID(math.MaxUint64)

// Housekeep unlinks the segments that lie wholly below the checkpoint and whose
// id is below retain, and says which. The newest segment always stays: it knows
// the chain's last id. A segment that a reader has open stays readable to it.
func (l *Log) Housekeep(ctx context.Context, retain segment.ID) ([]segment.ID, error) {
	l.side.Lock()
	defer l.side.Unlock()
	l.mu.Lock()
	closing := l.closing
	plan := planHousekeep(l.sealed, l.durable.start.ID, l.checkpoint, retain)
	if !l.hasCheck || closing {
		plan = nil
	}
	l.mu.Unlock()
	if closing {
		return nil, ErrClosed
	}
	if len(plan) == 0 {
		return nil, nil
	}
	needed, saveErr := l.saveProducers(plan[len(plan)-1].ID)
	if saveErr != nil {
		// The disk may be full: still free what recovery does not need.
		plan = slices.DeleteFunc(plan, func(s SealedSegment) bool { return s.ID >= needed })
	}
	removed, err := l.removeSegments(ctx, plan)
	return removed, errors.Join(saveErr, err)
}

// removeSegments unlinks segments that nothing needs here any more, oldest first,
// and makes that durable. It holds side.
func (l *Log) removeSegments(ctx context.Context, plan []SealedSegment) ([]segment.ID, error) {
	removed, spares, err := l.unlink(ctx, plan)
	if len(removed) > 0 {
		// A crash before this brings some of them back: they lie below CHECKPOINT,
		// where gaps are allowed, and the next pass takes them again.
		serr := l.fs.SyncDir(l.dir)
		if serr == nil {
			l.addSpares(spares)
		}
		err = errors.Join(err, classify(serr))
		l.metrics.removed.Add(int64(len(removed)))
	}
	return removed, err
}

// planHousekeep is the decision: the longest run of oldest segments that lies
// below everything that holds one back.
func planHousekeep(sealed []SealedSegment, newest segment.ID, checkpoint Offset, retain segment.ID) []SealedSegment {
	n := 0
	for n < len(sealed) && sealed[n].ID < newest && sealed[n].ID < retain && sealed[n].End().Compare(checkpoint) <= 0 {
		n++
	}
	return append([]SealedSegment(nil), sealed[:n]...)
}

// DropTorn removes the saved tails of the segments before end. Their rows were never acknowledged,
// but a retry may have stored them in the log, from where they can be deleted or erased.
func (l *Log) DropTorn(end segment.ID) error {
	ls, err := list(l.fs, l.dir)
	if err != nil {
		return fmt.Errorf("list the saved tails: %w", err)
	}
	for _, id := range ls.torn {
		if id >= end {
			continue
		}
		if err := l.fs.Remove(tornPath(l.dir, id)); err != nil && !vanished(err) {
			return fmt.Errorf("remove a saved tail: %w", err)
		}
	}
	return nil
}
