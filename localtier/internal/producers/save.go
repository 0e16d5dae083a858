package producers

import (
	"context"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// A tick is one second by default.
const (
	// checkpointSlots and checkpointBytes bound what the next owner replays.
	checkpointSlots = 64
	checkpointBytes = 32 << 20
	// checkpointTicks keeps the checkpoint ahead of the deletion of slots, so that the auditor need not read them.
	checkpointTicks = 60
	// checkpointRate is the most bytes per tick that a shard spends on checkpoints.
	checkpointRate = 2 << 20
	// checkpointRetryTicks is the pause after a failure.
	checkpointRetryTicks = 10
)

// windowSaves schedules a shard's checkpoints.
type windowSaves struct {
	// covered and state describe the stored checkpoint.
	covered segment.Seq
	state   producerwindow.State

	// These are as of the last check for evicted appends. slot is 0 if a check is due.
	slot  segment.ID
	bytes int64
	ticks int // since then

	rest    int // ticks to skip
	pending *pendingCheckpoint
}

// pendingCheckpoint waits until the rows before needs are published, because a takeover could discard them.
type pendingCheckpoint struct {
	body          []byte
	covers, needs segment.Seq
	state         producerwindow.State
}

// save runs once per tick. A crash at any point leaves the previous checkpoint and the slots after it.
func (w *Window) save(ctx context.Context) {
	v := &w.saves
	v.ticks++
	if v.rest > 0 {
		v.rest--
		return
	}
	if v.pending == nil {
		v.pending = w.nextCheckpoint(ctx)
	}
	p := v.pending
	if p == nil || w.shard.ChainRow().NextSeq < p.needs {
		return
	}
	v.pending = nil
	if w.failed(ctx, producerwindow.Write(ctx, w.Bucket.Set.First(), w.Chain, p.body)) {
		v.slot, v.rest = 0, checkpointRetryTicks
		return
	}
	v.covered, v.state, v.rest = p.covers, p.state, len(p.body)/checkpointRate
}

// nextCheckpoint returns nil unless a checkpoint is due.
func (w *Window) nextCheckpoint(ctx context.Context) *pendingCheckpoint {
	v, limits := &w.saves, w.budget
	row, state, bytes := w.shard.ChainRow(), w.evicted.State(), w.WAL().Metrics().Bytes
	// The next owner would keep the stored entries for another window.
	shrunk := state.Entries+limits.Recent < v.state.Entries/2
	leftAncestors := v.state.Inherits && !state.Inherits
	outdated := shrunk || leftAncestors
	aged := v.ticks >= checkpointTicks && bytes > v.bytes
	grown := row.AbsorbedEnd >= v.slot+checkpointSlots || bytes-v.bytes >= checkpointBytes
	if due := v.slot == 0 || outdated || aged || grown; !due {
		return nil
	}
	recent, next := w.recent.Durable()
	if next < row.NextSeq {
		return nil // a published frame has not been reported as durable yet
	}
	v.slot, v.bytes, v.ticks = row.AbsorbedEnd, bytes, 0
	if !outdated && limits.CompleteFrom(recent.Producers) <= v.covered {
		w.failure.Store(nil)
		return nil
	}
	body := w.evicted.Encode(producerwindow.Position{Next: next, Slot: row.AbsorbedEnd}, recent)
	return &pendingCheckpoint{body: body, covers: next, needs: w.WAL().State().DurableNext, state: state}
}
