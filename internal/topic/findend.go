package topic

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/slotread"
	"github.com/strandline/strandline/internal/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Catalog is the part of a catalog that a Finder needs, besides its state store.
type Catalog interface {
	Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error)
	Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error)
	Topologies(ctx context.Context) ([]catalog.Topology, error)
}

// Finder determines where partitions end, in any process.
type Finder struct {
	Catalog Catalog
	Classes objstore.Classes
	Prefix  Prefix
}

// End returns the end of a partition's absorbed rows. It reads the last of them from the bucket,
// unless the saved End is current.
func (f Finder) End(ctx context.Context, stream string) (End, error) {
	plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return End{}, fmt.Errorf("read the end of stream %q: %w", stream, err)
	}
	return f.EndAfter(ctx, stream, Tail{Before: plan.Stream.Last})
}

// Restart makes a partition's offsets start again at 0. All of its rows must be absorbed and
// deleted. Its owner must use Log.Restart instead.
func (f Finder) Restart(ctx context.Context, stream string) error {
	state := statetable.Writable(f.Catalog)
	plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return fmt.Errorf("read the end of stream %q: %w", stream, err)
	}
	losses, err := f.losses(ctx, stream)
	if err != nil {
		return err
	}
	end, _, err := LoadEnd(ctx, state, stream)
	if err != nil {
		return err
	}
	if end.Last.Less(plan.Stream.Last) {
		end.Last = plan.Stream.Last
	}
	if end = end.skipLosses(stream, losses); end != (End{}) {
		end.Next = 0
		_, err = state.UpdateState(ctx, end.Put(stream, catalog.AnyVersion))
	}
	return err
}

func (f Finder) losses(ctx context.Context, stream string) (losses []Loss, _ error) {
	name, _, _ := f.Prefix.Parse(stream)
	_, err := load(ctx, statetable.Of(f.Catalog), LossKey(name), &losses)
	return losses, err
}

// Tail sums up a run of a partition's rows.
type Tail struct {
	// Before is the absorbed row before the run, or zero if there is none. It is needed unless
	// a row of the run has an offset.
	Before segment.Pos

	last     segment.Pos
	numbered bool
	next     int64 // relative to the run's start, unless numbered
}

// Add extends the run by a row of an epoch.
func (t *Tail) Add(epoch segment.Epoch, row segment.Row) {
	t.last = segment.Pos{Epoch: epoch, Seq: row.Seq}
	if r, numbered := FromRow(row); numbered {
		t.numbered, t.next = true, r.Offset
	}
	t.next++
}

// Numbered reports whether a row of the run has an offset.
func (t *Tail) Numbered() bool { return t.numbered }

// EndAfter is End for a caller that has read the partition's last rows itself.
func (f Finder) EndAfter(ctx context.Context, stream string, t Tail) (End, error) {
	state := statetable.Of(f.Catalog)
	end, _, err := LoadEnd(ctx, state, stream)
	if err != nil {
		return End{}, err
	}
	if t.last == (segment.Pos{}) {
		t.last = t.Before
	}
	losses, err := f.losses(ctx, stream)
	if err != nil {
		return End{}, err
	}
	if end.Last.Less(t.last) {
		if end, err = f.count(ctx, stream, end, t, losses); err != nil {
			return End{}, fmt.Errorf("find the next offset of stream %q: %w", stream, err)
		}
	}
	return end.skipLosses(stream, losses), nil
}

// count extends t backwards until it reaches a row with an offset, or the saved End.
func (f Finder) count(ctx context.Context, stream string, saved End, t Tail, losses []Loss) (End, error) {
	for failed := ""; !t.numbered && saved.Last.Less(t.Before); {
		plan, err := f.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: t.Before, To: t.Before, Limit: 1})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return End{}, err
		}
		if len(plan.Refs) == 0 || plan.Dead(t.Before) {
			n, err := f.seqsBetween(ctx, stream, saved.Last, t.Before)
			if err != nil {
				return End{}, err
			}
			t.next += n
			break
		}
		ref := &plan.Refs[0]
		earlier, err := f.read(ctx, ref, saved.Last, t.Before)
		if errors.Is(err, objstore.ErrNotFound) && ref.Key != failed {
			failed = ref.Key // plan again: compaction may have replaced it
			continue
		}
		if err != nil {
			return End{}, err
		}
		t.Before, t.numbered, t.next = earlier.Before, earlier.numbered, earlier.next+t.next
	}
	if !t.numbered {
		for _, l := range losses { // the rows that were counted came after these gaps
			if !t.last.Less(l.At) {
				saved = saved.skipLosses(stream, []Loss{l})
			}
		}
		t.next += saved.Next
	}
	return End{Last: t.last, Next: t.next}, nil
}

// read sums up a ref's rows in (after, last].
func (f Finder) read(ctx context.Context, ref *catalog.Ref, after, last segment.Pos) (Tail, error) {
	first, to := ref.First, min(ref.Last, last.Seq)
	if after.Epoch == ref.Epoch {
		first = max(first, after.Seq+1)
	}
	if ref.Kind == catalog.RefLost {
		n := uint64(to - first + 1)
		if ref.Rows > 0 {
			n = min(n, ref.Rows)
		}
		return Tail{Before: ref.PrevLast, next: int64(n)}, nil
	}
	var t Tail
	for _, from := range []segment.Seq{to, first} { // the last row nearly always has an offset
		t = Tail{Before: ref.PrevLast}
		err := slotread.EachRow(ctx, f.Classes, ref, from, to, func(row segment.Row) bool {
			t.Add(ref.Epoch, row)
			return true
		})
		if err != nil || t.numbered {
			return t, err
		}
	}
	return t, nil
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
