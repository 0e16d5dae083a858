package slotread

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

const (
	// replayBytes bounds the segments that a replay reads at once, unless one is larger.
	replayBytes = 16 << 20
	// blindReplayBytes bounds the replay of a chain without a checkpoint. An owner writes one long before
	// that, but the table of a deployment that was just upgraded may have been full for years.
	blindReplayBytes = 512 << 20
	// leastSlotBytes is what a small slot counts for there.
	leastSlotBytes = 512 << 10
)

var errCheckpointChanged = errors.New("slots were deleted while their producers were being read")

// WindowRequest selects a chain's producer window.
type WindowRequest struct {
	Limits producerwindow.Limits // with defaults
	Row    catalog.ChainRow
	// Recent is the recent table after the rows before End, which are all published.
	Recent producerwindow.Recent
	End    segment.Seq
	// Backlog counts the newest slots that were published too late for any checkpoint.
	Backlog int
}

// StoredWindow is a chain's producer window, including its recent table.
type StoredWindow struct {
	Table      *producerwindow.Table
	Checkpoint producerwindow.Position
	// Incomplete means that older appends are unknown, because an object is missing or corrupt.
	Incomplete bool
}

// Window reads a chain's checkpoint, and the slots with the later appends that the recent table may
// have evicted. Any error can be retried.
func Window(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, q WindowRequest) (StoredWindow, error) {
	table, at, etag, err := producerwindow.Read(ctx, b.Set.First(), q.Row.Chain)
	if err != nil && !segment.IsStructural(err) {
		return StoredWindow{}, err
	}
	r := windowReplay{
		WindowRequest: q, history: history{cat, b, q.Row},
		table: table, checkpoint: at, from: q.End, want: link{q.Row.LastUUID, q.Row.NextSeq},
	}
	if r.snapshot(q.Recent); !r.complete {
		if err := r.run(ctx); err != nil {
			return StoredWindow{}, err
		}
	}
	if !r.complete {
		// The auditor advances the checkpoint before it deletes slots.
		if _, now, err := producerwindow.ReadPosition(ctx, b.Set.First(), q.Row.Chain); err != nil || now != etag {
			return StoredWindow{}, cmp.Or(err, errCheckpointChanged)
		}
		table.CutBefore(r.from)
		table.PutRecent(r.oldest)
	}
	table.DropFrom(q.End)
	table.PutRecent(q.Recent)
	return StoredWindow{Table: table, Checkpoint: at, Incomplete: !r.complete}, nil
}

// windowReplay reads slots, newest first, until it has all appends since the checkpoint.
type windowReplay struct {
	WindowRequest
	history
	checkpoint producerwindow.Position

	mu    sync.Mutex
	table *producerwindow.Table

	from     segment.Seq           // the table has all appends from here on
	oldest   producerwindow.Recent // the last snapshot that was read
	complete bool

	want    link           // the next segment to find
	skipped int            // slots since the last one
	reached []segment.UUID // the segments after which every slot was read
	spent   int64          // of blindReplayBytes
}

// snapshot takes a recent table after which every append was read.
func (r *windowReplay) snapshot(recent producerwindow.Recent) {
	completeFrom := r.Limits.CompleteFrom(recent.Producers)
	if completeFrom == 0 {
		// The table has evicted nothing. If the checkpoint has more, that precedes a loss of the table.
		r.table.DropBefore(r.from)
	}
	r.table.PutRecent(recent)
	r.oldest, r.complete = recent, completeFrom <= r.checkpoint.Next
}

func (r *windowReplay) run(ctx context.Context) error {
	r.reached = append(r.reached, r.want.uuid)
	lowest := max(r.Row.Trimmed, 1)
	for end, more := r.Row.AbsorbedEnd, true; more && end > lowest; {
		n := min(end-lowest, producerReads)
		if end > r.checkpoint.Slot {
			n = min(n, end-r.checkpoint.Slot)
		}
		slots, continues, err := r.lineage(ctx, fetchFooters(ctx, r.bucket, r.Row, end-1, n))
		if err != nil {
			return err
		}
		intact, err := r.replay(ctx, slots)
		if err != nil || r.complete {
			return err
		}
		end, more = end-n, continues && intact
	}
	saved, _, err := readSaved(ctx, r.bucket, r.Row.Chain)
	if err != nil && !segment.IsStructural(err) {
		return err
	}
	if saved != nil && slices.Contains(r.reached, saved.UUID) {
		r.snapshot(producerwindow.Recent{Producers: saved.Producers, Digests: saved.Digests})
	}
	return nil
}

// lineage returns the slots to replay, without void ones, and whether earlier slots can follow.
func (r *windowReplay) lineage(ctx context.Context, fetched []*slotProducers) (slots []*slotProducers, continues bool, _ error) {
	for _, p := range fetched {
		p = r.resolve(ctx, p, r.want)
		if p.err != nil && !objread.IsLost(p.err) {
			return nil, false, p.err
		}
		if !p.holds(r.want) {
			r.skipped++
			continue
		}
		slot := p.slot.Footer.Slot
		slots, r.want, r.skipped = append(slots, p), p.previous(), 0
		if r.Backlog--; r.Backlog < 0 && r.checkpoint.Next == 0 {
			r.spent += max(slot.Length, leastSlotBytes)
		}
		if slot.Base <= r.checkpoint.Next || r.spent > blindReplayBytes {
			return slots, false, nil
		}
	}
	return slots, r.skipped < producerWalk, nil
}

// replay reads slots in groups. It stops at a damaged one, or once the table is complete.
func (r *windowReplay) replay(ctx context.Context, slots []*slotProducers) (intact bool, _ error) {
	for len(slots) > 0 {
		group := slots[:groupSize(slots)]
		var wg sync.WaitGroup
		for _, p := range group {
			p.each = r.put
			wg.Go(func() { p.err = p.readAnyCopy(ctx, r.bucket, r.Row) })
		}
		wg.Wait()
		if i := slices.IndexFunc(group, func(p *slotProducers) bool { return p.err != nil && !objread.IsLost(p.err) }); i >= 0 {
			return false, group[i].err
		}
		for _, p := range group {
			if objread.IsLost(p.err) {
				return false, nil
			}
			if r.passed(p); r.complete {
				return true, nil
			}
		}
		clear(group)
		slots = slots[len(group):]
	}
	return true, nil
}

func groupSize(slots []*slotProducers) int {
	var bytes int64
	for i, p := range slots {
		if bytes += p.slot.Footer.Slot.Length; bytes > replayBytes {
			return max(i, 1)
		}
	}
	return len(slots)
}

func (r *windowReplay) put(a producerwindow.Append) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.table.Put(&a)
}

// passed follows a slot whose appends are in the table, like those of all later slots.
func (r *windowReplay) passed(p *slotProducers) {
	slot := p.slot.Footer.Slot
	r.from, r.reached = min(r.from, slot.Base), append(r.reached, slot.Prev)
	if p.isSnapshot() {
		r.snapshot(producerwindow.Recent{Producers: p.start, Digests: p.digests[:p.startDigests]})
	}
	r.complete = r.complete || slot.Base <= r.checkpoint.Next
	r.table.DropExpired(r.Limits)
}
