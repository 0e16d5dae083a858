package localtier

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Auditors and new owners know only the consumers in the catalog. A new consumer is therefore
// neither acknowledged nor served until the segment that created it is published.

// confirmConsumer waits until a durable consumer is published, and returns its status. It also
// completes a creation whose caller timed out.
func (s *shardLog) confirmConsumer(ctx context.Context, k ConsumerStatus) (ConsumerStatus, error) {
	created := s.carried.unconfirmedIn(k.Name)
	if created != 0 {
		if err := s.durability.waitShared(ctx, created); err != nil {
			return ConsumerStatus{}, fmt.Errorf("consumer %q is not published yet, so retention does not wait for it; repeat the request: %w", k.Name, err)
		}
		// If the lease expired meanwhile, an auditor may have raised the watermark past it.
		if err := s.skipExpired(ctx, k.Name); err != nil {
			return ConsumerStatus{}, err
		}
		s.carried.confirm(k.Name, created)
	}
	if cursor, exists := s.carried.cursor(k.Name); exists {
		k = s.lagging(segment.Consumer{Name: k.Name, Cursor: cursor})
	}
	return k, nil
}

// meetMinimumAck waits until a consumer's change survives a takeover, if the deployment has a minimum
// acknowledgement. end is that of its frame, or has only a segment at or after the frame's.
func (d *durability) meetMinimumAck(ctx context.Context, k segment.Consumer, end wal.Offset) error {
	if d.Witness.MinAck() == "" {
		return nil
	}
	var err error
	level := raiseAck(AckLocal, Ack(d.Witness.MinAck()))
	if end.Byte > 0 && d.waitOf(level) == sealing.ForMirror {
		err = d.mirrorCursor(ctx, k, end)
	} else {
		d.noteCaller(level, end.Segment, 1)
		err = d.waitShared(ctx, end.Segment)
	}
	if err != nil {
		return fmt.Errorf("the change of consumer %q is only on the writer's disk, so a failover could undo it; repeat the request: %w", k.Name, err)
	}
	return nil
}

// mirrorCursor gives the catalog an acknowledgement whose frame ends at end, without an upload of its own.
// A takeover publishes only those mirrored segments that have rows. In any other, the acknowledged row
// precedes the segment, so the cursor can move in the chain's row, from which every new owner takes it.
func (d *durability) mirrorCursor(ctx context.Context, k segment.Consumer, end wal.Offset) error {
	st := d.WAL().State()
	if sealed := !st.Open || st.Segment != end.Segment; sealed {
		return d.waitShared(ctx, end.Segment)
	}
	if hasRows := st.DurableNext > st.Start.Base; hasRows {
		return d.mirror.WaitFrame(ctx, end, st.Start.Base)
	}
	if err := d.waitShared(ctx, d.segmentOf(k.Cursor, k.Cursor)); err != nil {
		return err
	}
	if err := d.MirrorTable.AckConsumer(ctx, d.Chain, d.Term(), k); err != nil {
		return d.waitShared(ctx, end.Segment) // the upload succeeds too, or reports the cause
	}
	return nil
}

// skipExpired moves a new consumer up to the watermark, as the catalog does when it registers one.
func (s *shardLog) skipExpired(ctx context.Context, name string) error {
	watermark := s.ChainRow().WatermarkSeq
	if cursor, _ := s.carried.cursor(name); cursor >= watermark {
		return nil
	}
	_, err := s.changeConsumer(ctx, consumerRequest{name: name, decide: func(cursor segment.Seq, exists bool) (change, error) {
		if !exists || cursor >= watermark {
			return change{cursor: cursor}, nil
		}
		return change{segment.KindAck, watermark}, nil
	}})
	return err
}

// trackChange records a frame that became durable up to end. c.mu is held.
func (c *carried) trackChange(ch *carriedChange, end wal.Offset) {
	switch ch.kind {
	case segment.KindConsumerCreate:
		c.unconfirmed[ch.consumer.Name] = end.Segment
	case segment.KindAck:
		c.acked[ch.consumer.Name] = end
	case segment.KindConsumerRemove:
		delete(c.acked, ch.consumer.Name)
		delete(c.unconfirmed, ch.consumer.Name)
	}
}

// ackedAt returns the end of a consumer's last acknowledgement. For one from before the shard started,
// it returns only a segment at or after its own.
func (c *carried) ackedAt(name string) wal.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	if end, known := c.acked[name]; known {
		return end
	}
	return wal.Offset{Segment: c.sealFirst}
}

// unconfirmedIn returns the segment that must be published before the consumer is used, or 0.
func (c *carried) unconfirmedIn(name string) segment.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	return c.unconfirmed[name]
}

// confirmedCursor returns the cursor of a consumer that exists and is known to be published.
func (c *carried) confirmedCursor(name string) (cursor segment.Seq, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	cursor, exists := c.cursors[name]
	return cursor, exists && c.unconfirmed[name] == 0
}

// confirm has no effect if the name was removed and created again since segment id.
func (c *carried) confirm(name string, id segment.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unconfirmed[name] == id {
		delete(c.unconfirmed, name)
	}
}

// resumeUnpublished assumes that any consumer missing from published was created, and any other
// name removed, in the last segment that was written before a restart.
func (c *carried) resumeUnpublished(published []segment.Consumer, last segment.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sealFirst = last
	for name := range c.cursors {
		c.unconfirmed[name] = last
	}
	for _, k := range published {
		delete(c.unconfirmed, k.Name)
	}
}

// allPublished reports whether the catalog has every change of the local consumers. Both sets are sorted by name.
func allPublished(published, local []segment.Consumer) bool {
	return slices.EqualFunc(published, local, func(p, l segment.Consumer) bool { return p.Name == l.Name && p.Cursor >= l.Cursor })
}
