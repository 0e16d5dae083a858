package localtier

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func (a Ack) known() bool { return a == AckLocal || a == AckMirrored || a == AckShared }

func (a Ack) needsOnlyDisk() bool { return a == AckLocal || a == ackLeader }

// durability has the last two steps of an append. It waits until queued frames are on the disk, and then
// until they are as durable as their acknowledgement level asks.
type durability struct {
	*shardenv.Env
	shard     durableShard
	cfg       *Config
	progress  *progress
	index     *index
	sequencer *sequencer
	sealer    *sealing.Sealer
	mirror    *mirroring.Mirror
	acks      *ackrecord.Recorder

	// contested is a segment that must be absorbed before any local acknowledgement, or 0. It is set
	// before the shard serves; see compareMirrored.
	contested segment.ID
}

// durableShard is what durability needs from its shard.
type durableShard interface {
	ChainRow() catalog.ChainRow
	StoppedBy() error
	leaseRefusal() error
	traced(ctx context.Context, t Traced) (context.Context, func(error))
}

// awaitCommit waits until rows are on the disk, and returns the end of their last frame, whose ticket is t.
func (d *durability) awaitCommit(ctx context.Context, t wal.Ticket, first, last segment.Seq) (wal.Offset, error) {
	waiting, committed := d.shard.traced(ctx, Traced{Step: TraceCommit, Rows: int(last-first) + 1})
	end, err := t.Wait(waiting)
	committed(err)
	return end, d.endCommit(t, last, err)
}

// awaitDetached is awaitCommit for rows whose request has returned. It is neither traced nor cancelled.
func (d *durability) awaitDetached(ctx context.Context, t wal.Ticket, last segment.Seq) (wal.Offset, error) {
	end, err := t.Wait(context.WithoutCancel(ctx))
	return end, d.endCommit(t, last, err)
}

func (d *durability) endCommit(t wal.Ticket, last segment.Seq, err error) error {
	// The first of the appends that shared a write adds all of their frames to the index.
	if !d.index.has(last) {
		if streams := d.index.settle(); streams >= d.cfg.MaxStreams {
			d.sealer.WantNow()
		}
	}
	if err != nil {
		return d.sequencer.waitFailed("append: the rows", t, err)
	}
	return nil
}

// noteCaller tells the sealer of a native request whose acknowledgement is about to be awaited.
func (d *durability) noteCaller(ack Ack, id segment.ID, rows int) {
	if d.waitOf(ack) == sealing.ForUpload {
		d.sealer.CallerWaits(id, rows)
	}
}

// acknowledgeStored is acknowledge for rows that an earlier call has stored. end is zero unless the caller
// has just waited for their write.
func (d *durability) acknowledgeStored(ctx context.Context, end wal.Offset, first, last segment.Seq, ack Ack) error {
	if end.Segment == 0 && ack != AckLocal {
		end.Segment = d.segmentOf(first, last)
	}
	return d.acknowledge(ctx, end, last, ack)
}

// acknowledge waits until rows that are on the disk up to end are as durable as ack asks. last is the last of them.
func (d *durability) acknowledge(ctx context.Context, end wal.Offset, last segment.Seq, ack Ack) error {
	if ack == AckMirrored {
		// A takeover closes the mirror's gate, which therefore takes the place of the lease.
		return d.mirror.Wait(ctx, end.Segment, last)
	}
	if ack == AckShared {
		// The catalog checks the term when it absorbs the slot, and a stored slot precedes any fence, so no lease is needed.
		ctx, done := d.shard.traced(ctx, Traced{Step: TraceShared, Segment: end.Segment})
		err := d.waitStored(ctx, end.Segment)
		done(err)
		return err
	}
	if d.contested != 0 {
		if err := d.waitShared(ctx, d.contested); err != nil {
			return err
		}
	}
	if last != 0 { // a consumer's change has no rows, and is never salvaged
		if err := d.acks.Withdraw(ctx); err != nil {
			return err
		}
		d.index.reveal(last + 1) // a retry can be local although its original was not
	}
	if ack == ackLeader {
		d.sealer.Want(end.Segment)
	}
	// The lease is checked again after the fsync, because a process that stalled in between
	// may have lost the chain.
	if d.shard.StoppedBy() != nil {
		// Returns at once: nil if the shard published the rows before it stopped.
		return d.waitShared(ctx, cmp.Or(end.Segment, d.WAL().State().Segment))
	}
	return d.shard.leaseRefusal()
}

// poisonPoll is how often a shared acknowledgement checks that its segment can still be
// sealed. A poisoned log notifies nobody.
const poisonPoll = time.Second

// waitShared returns once the segment is absorbed.
func (d *durability) waitShared(ctx context.Context, id segment.ID) error {
	return d.waitUpload(ctx, id, &d.progress.absorbed)
}

// waitStored returns once the segment is absorbed or stored. That suffices only to acknowledge an append.
func (d *durability) waitStored(ctx context.Context, id segment.ID) error {
	return d.waitUpload(ctx, id, &d.progress.stored)
}

// awaitCatalog returns once the catalog has an acknowledged row, in the mirror or in an absorbed slot.
func (d *durability) awaitCatalog(ctx context.Context, id segment.ID, row segment.Seq) error {
	d.progress.mu.Lock()
	mirrored := d.mirror.NextLocked() > row
	d.progress.mu.Unlock()
	if mirrored {
		return nil
	}
	return d.waitShared(ctx, id)
}

// waitUpload returns once a field of the progress has reached the segment.
func (d *durability) waitUpload(ctx context.Context, id segment.ID, reached *segment.ID) error {
	var poll <-chan time.Time
	p := d.progress
	for {
		poison := d.WAL().Err()
		p.mu.Lock()
		done, stopped, changed := *reached >= id, p.stopped, p.changed
		sealed := len(p.sealed) > 0 && p.sealed[len(p.sealed)-1].ID >= id
		p.mu.Unlock()
		switch {
		case done:
			return nil
		case stopped != nil:
			return fmt.Errorf("the write is durable in %s, but not in the bucket: %w", d.Dir, stopped)
		case poison != nil && !sealed:
			// They stay in a segment that only the next start can seal.
			return fmt.Errorf("the write is durable in %s, but not in the bucket: %w", d.Dir, d.sequencer.poisoned(poison))
		}
		d.sealer.Want(id)
		if poll == nil {
			poll = time.Tick(poisonPoll)
		}
		select {
		case <-changed:
			wakeup.Yield(ctx)
		case <-poll:
		case <-ctx.Done():
			return fmt.Errorf("the write is durable in %s, not yet known to be in the bucket: %w", d.Dir, context.Cause(ctx))
		}
	}
}

// waitOf returns what an acknowledgement currently waits for.
func (d *durability) waitOf(ack Ack) sealing.Wait {
	switch {
	case ack == AckMirrored && d.MirrorTable.Known() == mirrortable.Enabled:
		return sealing.ForMirror
	case ack == AckMirrored, ack == AckShared:
		return sealing.ForUpload
	}
	return sealing.ForDisk
}

// segmentOf returns a segment whose absorb puts a frame's rows in the bucket, or 0 if they are there.
func (d *durability) segmentOf(first, last segment.Seq) segment.ID {
	for _, seg := range d.WAL().Sealed() {
		if seg.Base <= first && first < seg.Next {
			return seg.ID
		}
	}
	// The chain row advances before a segment may be unlinked, so this comes second.
	if d.shard.ChainRow().NextSeq > last {
		return 0
	}
	return d.WAL().State().Segment // theirs, or one that is absorbed after theirs
}
