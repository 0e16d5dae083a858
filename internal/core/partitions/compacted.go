package partitions

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// maxPolicies bounds the topics that a writer remembers.
	maxPolicies = 100_000
	// policyRetry is how long appends use the last known policy after a failed lookup.
	policyRetry = 30 * time.Second
)

// topicPolicies remembers which topics accept native rows without a key. Such a topic costs one
// query, and another whenever the witness reports that some topic has become compacted.
type topicPolicies struct {
	mu     sync.Mutex
	byName map[string]topicPolicy
}

type topicPolicy struct {
	compacted bool
	asOf      string    // Witness.Compacted before the lookup
	retry     time.Time // zero unless the lookup failed
}

// checkCompacted applies the rules of compacted topics to a native append to a partition.
func (s *Shard) checkCompacted(ctx context.Context, n Native) error {
	prefix, decode := s.opts.Topics.prefix.Get(), topic.FromExplicit
	name, _, _ := prefix.Parse(n.Stream)
	if n.Salvaged {
		if decode = topic.FromRow; n.Order == nil {
			compacted, err := topic.KeepsLastValues(ctx, s.opts.State, name)
			if compacted {
				return &InvalidError{fmt.Errorf("topic %q is compacted, and these rows could replace newer values; run strandline salvage or SalvageWith of this release", name)}
			}
			return err
		}
	}
	keyless := slices.IndexFunc(n.Rows, func(row segment.Row) bool {
		r, _ := decode(row)
		return r.Key == nil
	})
	if keyless >= 0 && s.isCompacted(ctx, name) {
		return &InvalidError{fmt.Errorf("row %d for topic %q: %w; set its key, as the envelope format allows", keyless+1, name, topic.ErrNoKey)}
	}
	return nil
}

// isCompacted cannot fail, because local appends continue during a catalog outage. Cleaning keeps a
// row without a key that was accepted by mistake.
func (s *Shard) isCompacted(ctx context.Context, name string) bool {
	t := &s.opts.Topics.policies
	asOf := s.opts.Topics.witness.Compacted()
	t.mu.Lock()
	p, known := t.byName[name]
	t.mu.Unlock()
	if known && p.asOf == asOf {
		// The witness does not report that a topic has stopped being compacted, so a refusal needs a new lookup.
		acceptsKeyless := !p.compacted && p.retry.IsZero()
		if acceptsKeyless || s.opts.Now().Before(p.retry) {
			return p.compacted
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	if _, compacted, err := s.opts.Topics.prefix.Get().LoadCompacted(ctx, s.opts.State, name); err != nil {
		p.asOf, p.retry = asOf, s.opts.Now().Add(policyRetry)
	} else {
		p = topicPolicy{compacted: compacted, asOf: asOf}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil || len(t.byName) >= maxPolicies {
		t.byName = map[string]topicPolicy{}
	}
	t.byName[name] = p
	return p.compacted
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
