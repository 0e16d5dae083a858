package localtier

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func (a Ack) known() bool { return a == AckLocal || a == AckMirrored || a == AckShared }

func (a Ack) needsOnlyDisk() bool { return a == AckLocal || a == ackLeader }

// acknowledge says yes to rows that are durable up to end, as asked. last is the last of them.
func (s *shardLog) acknowledge(ctx context.Context, end wal.Offset, last segment.Seq, ack Ack) error {
	if ack == AckMirrored {
		// The gate takes the place of the lease.
		return s.mirror.Wait(ctx, end.Segment, last)
	}
	if ack == AckShared {
		// No look at the lease: the absorb is guarded by the catalog itself.
		ctx, done := s.traced(ctx, Traced{Step: TraceShared, Segment: end.Segment})
		err := s.waitShared(ctx, end.Segment)
		done(err)
		return err
	}
	if s.contested != 0 {
		if err := s.waitShared(ctx, s.contested); err != nil {
			return err
		}
	}
	if last != 0 { // a consumer's change has no rows, and is never salvaged
		if err := s.acks.Withdraw(ctx); err != nil {
			return err
		}
		s.index.reveal(last + 1) // a retry can be local although its original was not
	}
	if ack == ackLeader {
		s.sealer.Want(end.Segment)
	}
	// The lease is asked again after the fsync: a process that was stalled in between
	// may have lost the chain.
	if s.stoppedBy() != nil {
		// Returns at once: nil if the shard published the rows before it stopped.
		return s.waitShared(ctx, cmp.Or(end.Segment, s.wal.State().Segment))
	}
	return s.leaseRefusal()
}

// poisonLook is how often a shared acknowledgement looks whether its segment can
// still be sealed: a poisoned log tells nobody who does not ask.
const poisonLook = time.Second

// waitShared returns once the segment is absorbed.
func (s *shardLog) waitShared(ctx context.Context, id segment.ID) error {
	var look <-chan time.Time
	p := &s.progress
	for {
		poison := s.wal.Err()
		p.mu.Lock()
		done, stopped, changed := p.absorbed >= id, p.stopped, p.changed
		sealed := len(p.sealed) > 0 && p.sealed[len(p.sealed)-1].ID >= id
		p.mu.Unlock()
		switch {
		case done:
			return nil
		case stopped != nil:
			return fmt.Errorf("the write is durable in %s, but not in the bucket: %w", s.dir, stopped)
		case poison != nil && !sealed:
			// They stay in a segment that only the next start can seal.
			return fmt.Errorf("the write is durable in %s, but not in the bucket: %w", s.dir, s.poisoned(poison))
		}
		if s.sealer.Want(id); look == nil {
			look = time.Tick(poisonLook)
		}
		select {
		case <-changed:
			wakeup.Yield(ctx)
		case <-look:
		case <-ctx.Done():
			return fmt.Errorf("the write is durable in %s, not yet known to be in the bucket: %w", s.dir, context.Cause(ctx))
		}
	}
}
