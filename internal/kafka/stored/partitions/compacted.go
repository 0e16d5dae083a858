package partitions

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// checkAdmission applies the rules of compacted and imported topics to a native append to a partition.
func (s *Shard) checkAdmission(ctx context.Context, name string, n Native) error {
	decode := topic.FromExplicit
	if n.Salvaged {
		if decode = topic.FromRow; n.Order == nil {
			compacted, err := topic.KeepsLastValues(ctx, s.opts.State, name)
			if compacted {
				return &InvalidError{fmt.Errorf("topic %q is compacted, and these rows could replace newer values; run strandline salvage or SalvageWith of this release", name)}
			}
			if err != nil {
				return err
			}
		}
	}
	keyless := slices.IndexFunc(n.Rows, func(row segment.Row) bool {
		r, _ := decode(row)
		return r.Key == nil
	})
	switch required, err := s.admission(ctx, name, n.Stream, keyless >= 0); {
	case err != nil:
		return err
	case required.Copying:
		return &InvalidError{fmt.Errorf("cannot append to topic %q: %w; run strandline topics import --finish first", name, topic.ErrImporting)}
	case keyless >= 0 && required.NeedsKeys:
		return &InvalidError{fmt.Errorf("row %d for topic %q: %w; set its key, as the envelope format allows", keyless+1, name, topic.ErrNoKey)}
	}
	return nil
}

// admitInOrder refuses a salvaged append if the partition has rows that its salvage neither checked nor
// appended. Any other append has no order, and so interrupts a salvage. The append lock is held.
func (cs *counters) admitInOrder(c *counter, epoch segment.Epoch, o *stranded.SalvageOrder) error {
	if o == nil || o.Continues(c.order) {
		c.order = o
		return nil
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	end := c.absorbed
	if n := len(c.marks); n > 0 {
		end = c.endAt(c.marks[n-1], epoch)
	}
	if !end.Last.Less(o.From.Pos()) {
		return ErrNewerRecords
	}
	c.order = o
	return nil
}
