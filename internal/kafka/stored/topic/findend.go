package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Finder determines where partitions end, in any process.
type Finder struct {
	Catalog catalog.Catalog
	Classes objstore.Classes
	Prefix  Prefix
}

// End returns the end of a partition's absorbed rows. It reads the last of them from the bucket,
// unless the saved End is current.
func (f Finder) End(ctx context.Context, stream string) (End, error) {
	// A delete may save the end and remove the last row between two reads of a search. That looks
	// like a gap, so a gap counts only if the next search finds it too.
	var previous End
	for {
		end, err := f.search(ctx, stream)
		if err != nil || !end.HasUnsavedGap() || end == previous {
			return end, err
		}
		previous = end
	}
}

func (f Finder) search(ctx context.Context, stream string) (End, error) {
	plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return End{}, fmt.Errorf("read the end of stream %q: %w", stream, err)
	}
	end, _, err := LoadEnd(ctx, f.Catalog, stream)
	if err != nil {
		return End{}, err
	}
	var losses lossList
	name, _, _ := f.Prefix.Parse(stream)
	if _, err := statetable.Load(ctx, f.Catalog, LossKey(name), &losses); err != nil {
		return End{}, err
	}
	last := plan.Stream.Last
	if !end.Last.Less(last) {
		end, err = end.closeRefill(ctx, f.Catalog, name)
		end.RefillDeleted = end.AwaitsRefill() && len(plan.Refs) == 0
		return end.skipLosses(stream, losses), err
	}
	known, after, err := f.lastKnown(ctx, stream, end, last)
	if errors.Is(err, objstore.ErrNotFound) {
		err = fmt.Errorf("%w; restore the object, or run strandline fsck and accept-loss", err)
	}
	if err != nil {
		return End{}, fmt.Errorf("find the next offset of stream %q: %w", stream, err)
	}
	known.Imported, known.Journaled = false, false
	if known, err = known.Following(end).closeRefill(ctx, f.Catalog, name); err != nil {
		return End{}, err
	}
	end = known.skipLosses(stream, losses)
	var t importRecord
	if end.Last = last; after.rows > after.readable {
		if _, err := statetable.Load(ctx, f.Catalog, TopicKeys+name, &t); err != nil {
			return End{}, err
		}
	}
	if t.copying() && !after.deleted { // the importer copies the lost rows again, to the same offsets
		end.RefillTo = max(end.RefillTo, end.Next+after.rows)
		if after.counted {
			end.LostTo = max(end.LostTo, end.Next+after.rows)
		}
		end.Next, end.Imported = end.Next+after.readable, true
		return end, nil
	}
	// An importer must not restore deleted rows, so it gets a gap, which stops it. See End.CheckImport.
	leavesGap := after.guessed || len(plan.Refs) == 0 || t.copying()
	end.Next += after.rows
	if after.rows > 0 && leavesGap {
		end.Skipped = Gap{From: known.Next + 1, To: end.Next}
	}
	return end, nil
}

// DeletedBefore returns an offset before which a partition has no live row. It is the first offset,
// or 0 if nothing was deleted or the first row does not tell.
func (f Finder) DeletedBefore(ctx context.Context, stream string) (offset int64, _ error) {
	plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return 0, err
	}
	if len(plan.Refs) == 0 {
		end, err := f.End(ctx, stream)
		return end.Next, err
	}
	ref := &plan.Refs[0]
	if ref.Kind == catalog.RefLost || ref.PrevLast == (segment.Pos{}) && plan.Stream.LiveFrom == (segment.Pos{}) && !plan.Dead(ref.FirstPos()) {
		return 0, nil
	}
	from := ref.First
	if live := plan.LiveIn(ref.Epoch); live.Epoch == ref.Epoch {
		from = max(from, live.Seq)
	}
	err = slotread.EachFrame(ctx, f.Classes, ref, from, ref.Last, slotread.RowsIn(from, ref.Last, func(row segment.Row) bool {
		if r, numbered := FromRow(row); numbered {
			offset = r.Offset
		}
		return false
	}, func(g segment.Gap) bool {
		offset = max(g.Offset, 0)
		return false
	}))
	return offset, err
}

// rowsAfter describes the rows after the last one whose offset is known.
type rowsAfter struct {
	rows     int64 // an upper bound if some are deleted or lost
	readable int64
	guessed  bool // rows is such a bound, and none of them can be read
	deleted  bool // some of them are deleted or have expired
	counted  bool // rows is exact
}

// lastKnown searches backwards for a row with an offset, and falls back on the saved End.
func (f Finder) lastKnown(ctx context.Context, stream string, saved End, at segment.Pos) (_ End, after rowsAfter, _ error) {
	allLost, allCounted := true, true
	for failed := ""; saved.Last.Less(at); {
		plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: at, To: at, Limit: 1})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return End{}, after, err
		}
		if len(plan.Refs) == 0 || plan.Dead(at) {
			if saved.Trimmed.At == at {
				return End{Last: at, Next: saved.Trimmed.Next}, after, nil
			}
			n, err := f.seqsBetween(ctx, stream, saved.Last, at)
			return saved, rowsAfter{after.rows + n, after.readable, allLost, true, false}, err
		}
		ref := &plan.Refs[0]
		end, n, err := f.read(ctx, ref, saved.Last, at)
		switch {
		case errors.Is(err, objstore.ErrNotFound) && ref.Key != failed:
			failed = ref.Key // plan again: compaction may have replaced it
		case err != nil || end != End{}:
			return end, rowsAfter{after.rows + n, after.readable + n, after.guessed && n == 0, after.deleted, allCounted}, err
		default:
			allLost = allLost && ref.Kind == catalog.RefLost
			knownCount := uint64(n) == ref.Rows && saved.Last.Less(ref.FirstPos())
			allCounted = allCounted && knownCount
			after.guessed, after.counted = allLost && !allCounted, allCounted
			after.deleted = after.deleted || plan.Dead(firstAfter(ref, saved.Last))
			if at, after.rows = ref.PrevLast, after.rows+n; ref.Kind != catalog.RefLost {
				after.readable += n
			}
		}
	}
	return saved, after, nil
}

// firstAfter returns the start of the part of a ref that follows a position.
func firstAfter(ref *catalog.Ref, after segment.Pos) segment.Pos {
	first := ref.FirstPos()
	if after.Epoch == ref.Epoch {
		first.Seq = max(first.Seq, after.Seq+1)
	}
	return first
}

// read is lastKnown for a ref's rows in (after, last]. The End is zero if none has an offset.
func (f Finder) read(ctx context.Context, ref *catalog.Ref, after, last segment.Pos) (end End, rows int64, err error) {
	first, to := firstAfter(ref, after).Seq, min(ref.Last, last.Seq)
	if ref.Kind == catalog.RefLost {
		return end, int64(min(uint64(to-first+1), cmp.Or(ref.Rows, math.MaxUint64))), nil
	}
	for _, from := range []segment.Seq{to, first} { // the last row nearly always has an offset
		rows = 0
		err = slotread.EachFrame(ctx, f.Classes, ref, from, to, slotread.RowsIn(from, to, func(row segment.Row) bool {
			rows++
			if r, numbered := FromRow(row); numbered {
				end, rows = End{Last: segment.Pos{Epoch: ref.Epoch, Seq: row.Seq}, Next: r.Offset + 1}, 0
			}
			return true
		}, func(g segment.Gap) bool {
			if rows += int64(g.Rows); g.Offset >= 0 {
				end, rows = End{Last: segment.Pos{Epoch: ref.Epoch, Seq: g.Last}, Next: g.Offset + int64(g.Rows)}, 0
			}
			return true
		}))
		if err != nil || end != (End{}) {
			break
		}
	}
	return end, rows, err
}

// seqsBetween bounds the number of a stream's rows in (after, last].
func (f Finder) seqsBetween(ctx context.Context, stream string, after, last segment.Pos) (int64, error) {
	n := int64(last.Seq) - int64(after.Seq)
	if after.Epoch == last.Epoch {
		return n, nil
	}
	epochs, err := f.Catalog.Topologies(ctx)
	if err != nil {
		return 0, err
	}
	for _, top := range epochs {
		if top.Epoch < after.Epoch || top.Epoch >= last.Epoch {
			continue
		}
		row, err := f.Catalog.Chain(ctx, segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(stream, top.Shards)})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return 0, err
		}
		n += max(int64(row.NextSeq)-1, 0)
	}
	return max(n, int64(last.Seq)), nil
}
