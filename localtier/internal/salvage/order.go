package salvage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// In a compacted topic the last row of a key wins, so an old row must not follow a newer one.
// Comparing keys is not enough, because a tombstone leaves no trace once it is dropped. Salvage
// therefore appends to such a partition only while all of its rows since the fork are earlier rows of
// the same quarantine. It checks the published rows, and the owner checks the rest.

// compactedTarget is what a salvage knows about a compacted partition.
type compactedTarget struct {
	from    segment.Token     // see stranded.SalvageOrder
	stored  map[Producer]bool // the appends of earlier runs
	through segment.Seq       // the last of their rows, in the quarantine
	changed bool              // it has other rows, or may have had some
}

// sendInOrder is sendOnce, except that it skips what a compacted partition must not get, and uncommitted, erased and unsearched rows.
func (j *job) sendInOrder(ctx context.Context, f *leftFrame, rows []segment.Row, o Append) error {
	skippedEarlier := o.Producer == f.asDeleted()
	live := j.filter.withoutErased(f, rows)
	j.masked.add(f.Stream, f.First, len(rows)-len(live))
	if rows = live; len(rows) == 0 {
		return nil
	}
	committed, err := j.topics.committed(ctx, f)
	if err != nil {
		return err
	}
	if !committed {
		if skippedEarlier {
			j.stillDeleted[f.Stream] = true
		} else {
			j.uncommitted.add(f.Stream, f.First, len(rows))
		}
		return nil
	}
	refused, err := j.refuseUnsearched(f, rows, o.Producer)
	if err != nil {
		return err
	}
	if refused {
		return nil
	}
	t, err := j.compactedTarget(ctx, f.Stream)
	if err != nil {
		return fmt.Errorf("check for newer records: %w", err)
	}
	if t == nil {
		return j.sendOnce(ctx, f, rows, o)
	}
	stored, err := j.sendCompacted(ctx, t, f, keyedRows(rows), o)
	if err != nil {
		return err
	}
	if skippedEarlier && stored < len(rows) {
		j.stillDeleted[f.Stream] = true
		return nil
	}
	j.outdated.add(f.Stream, f.First, len(rows)-stored)
	return nil
}

// sendCompacted appends rows to a compacted partition, unless they would follow newer ones. It returns
// how many of them this run or an earlier one has stored.
func (j *job) sendCompacted(ctx context.Context, t *compactedTarget, f *leftFrame, rows []segment.Row, o Append) (stored int, _ error) {
	if len(rows) == 0 {
		return 0, nil
	}
	storedEarlier := t.stored[o.Producer] || t.stored[f.alias()]
	if storedEarlier {
		return len(rows), nil
	}
	hasNewerRows := t.changed || f.Last() <= t.through
	if hasNewerRows {
		return 0, nil
	}
	frame := segment.Token{Epoch: j.filter.fork.Epoch, Term: f.of.Term, Seq: f.Last()}
	o.Request.Order = &stranded.SalvageOrder{From: t.from, Frame: frame}
	err := j.sendOnce(ctx, f, rows, o)
	if errors.Is(err, condition.ErrMismatch) {
		t.changed = true
		return 0, nil
	}
	return len(rows), err
}

// alias is zero for a frame without a producer.
func (f *leftFrame) alias() (none Producer) {
	if f.Producer == "" {
		return none
	}
	return aliasOf(f.origin())
}

// compactedTarget returns the state of a partition whose rows must stay in order, and reads it on the
// first call. It returns nil for any other stream.
func (j *job) compactedTarget(ctx context.Context, stream string) (*compactedTarget, error) {
	if t, known := j.targets[stream]; known {
		return t, nil
	}
	from := segment.Token{Epoch: j.filter.fork.Epoch, Term: j.dir.Left[0].Term, Seq: j.dir.Left[0].Base}
	compacted, err := j.topics.compactedSince(ctx, stream, from.Pos())
	if !compacted {
		j.targets[stream] = nil
		return nil, err
	}
	t := &compactedTarget{from: from, stored: map[Producer]bool{}}
	j.targets[stream] = t
	return t, j.readSinceFork(ctx, stream, t)
}

// ownAppend identifies a frame of the quarantine in the log.
type ownAppend struct {
	stream string
	Producer
}

func (j *job) collectOwn(_ context.Context, f *leftFrame) error {
	if j.topics.prefix.Get().Has(f.Stream) {
		for _, p := range []Producer{f.asLive(), f.asDeleted(), f.asUnsearched(), f.alias()} {
			j.own[ownAppend{f.Stream, p}] = f.Last()
		}
	}
	return nil
}

// readSinceFork reads up to the first row that no earlier run has appended.
func (j *job) readSinceFork(ctx context.Context, stream string, t *compactedTarget) error {
	if j.own == nil {
		j.own = map[ownAppend]segment.Seq{}
		// As in resentFinder.has, damage does not hold up the frames before it.
		if err := j.eachFrame(ctx, j.collectOwn); err != nil && !segment.IsStructural(err) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := j.finder.flush(ctx, stream); err != nil {
		return err
	}
	for failed := ""; !t.changed; {
		from := t.from.Pos()
		plan, err := j.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: 1})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		} else if plan.Stream.Last.Less(from) {
			break
		}
		if t.changed = hidesRows(&plan, from); t.changed {
			break
		}
		ref := &plan.Refs[0]
		switch err := j.readOwn(ctx, ref, t); {
		case errors.Is(err, objstore.ErrNotFound) && ref.Key != failed:
			failed = ref.Key // plan again: compaction may have replaced it
		case err != nil && !errors.Is(err, objstore.ErrNotFound) && !segment.IsStructural(err):
			return err
		default:
			t.changed = !ref.LastPos().Less(t.from.Pos())
		}
	}
	return nil
}

// hidesRows reports whether rows from a position to the end of a plan's first ref may be deleted, lost
// or cleaned. Those may have been newer than the quarantine.
func hidesRows(plan *catalog.Plan, from segment.Pos) bool {
	if len(plan.Refs) == 0 || from.Less(plan.Stream.LiveFrom) {
		return true
	}
	ref := &plan.Refs[0]
	return ref.Kind == catalog.RefLost || ref.Codec.HasGaps() || !ref.PrevLast.Less(from)
}

// readOwn advances t over the quarantine's own frames in a ref.
func (j *job) readOwn(ctx context.Context, ref *catalog.Ref, t *compactedTarget) error {
	first := ref.First
	if ref.Epoch == t.from.Epoch {
		first = max(first, t.from.Seq)
	}
	return slotread.EachFrame(ctx, j.Classes, ref, first, ref.Last, func(f *segment.Frame) (more bool, _ error) {
		b, err := segment.DecodeBatch(f.Payload)
		if err != nil || b.Last() < first {
			return true, err
		}
		p := Producer{ID: b.Producer, Sequence: b.Sequence}
		last, own := j.own[ownAppend{ref.Stream, p}]
		if !own || p.ID == "" || b.First > ref.Last {
			return false, nil
		}
		t.stored[p], t.through, t.from.Epoch, t.from.Seq = true, max(t.through, last), ref.Epoch, b.Last()+1
		return true, nil
	})
}
