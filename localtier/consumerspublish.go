package localtier

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/segment"
)

// Auditors and new owners know only the consumers in the catalog. A new consumer is therefore
// neither acknowledged nor served until the segment that created it is published.

// confirmConsumer waits until a durable consumer is published, and returns its status. It also
// completes a creation whose caller timed out.
func (s *shardLog) confirmConsumer(ctx context.Context, k ConsumerStatus) (ConsumerStatus, error) {
	created := s.carried.unconfirmedIn(k.Name)
	if created != 0 {
		if err := s.waitShared(ctx, created); err != nil {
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

// meetMinimumAck waits until a consumer's change in a segment survives a takeover, if the deployment has a
// minimum acknowledgement. A takeover replays the mirror only for rows, so both levels need the upload.
func (s *shardLog) meetMinimumAck(ctx context.Context, name string, id segment.ID) error {
	if s.witness.MinAck() == "" {
		return nil
	}
	if err := s.waitShared(ctx, id); err != nil {
		return fmt.Errorf("the change of consumer %q is not published yet, so a failover could undo it; repeat the request: %w", name, err)
	}
	return nil
}

// skipExpired moves a new consumer up to the watermark, as the catalog does when it registers one.
func (s *shardLog) skipExpired(ctx context.Context, name string) error {
	watermark := s.chainRow().WatermarkSeq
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

// trackChange records a frame that became durable in segment id. c.mu is held.
func (c *carried) trackChange(ch *carriedChange, id segment.ID) {
	switch ch.kind {
	case segment.KindConsumerCreate:
		c.unconfirmed[ch.consumer.Name] = id
	case segment.KindAck:
		c.acked[ch.consumer.Name] = id
	case segment.KindConsumerRemove:
		delete(c.acked, ch.consumer.Name)
		delete(c.unconfirmed, ch.consumer.Name)
	}
}

// ackedIn returns a segment at or after the one with a consumer's last acknowledgement.
func (c *carried) ackedIn(name string) segment.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	return max(c.acked[name], c.sealFirst)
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
