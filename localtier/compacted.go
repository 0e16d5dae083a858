package localtier

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/witness"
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
	witness *witness.Witness

	mu     sync.Mutex
	byName map[string]topicPolicy
}

type topicPolicy struct {
	compacted bool
	asOf      string    // Witness.Compacted before the lookup
	retry     time.Time // zero unless the lookup failed
}

// checkCompacted applies the rules of compacted topics to a native append to a partition.
func (s *shardLog) checkCompacted(ctx context.Context, q *request) error {
	prefix, decode := s.limits.prefix.Get(), topic.FromExplicit
	name, _, _ := prefix.Parse(q.stream)
	if q.partition.salvaged {
		if decode = topic.FromRow; q.partition.order == nil {
			_, compacted, err := prefix.LoadCompacted(ctx, statetable.Of(s.catalog), name)
			if compacted {
				return fmt.Errorf("%w: topic %q is compacted, and these rows could replace newer values; run strandline salvage or SalvageWith of this release", ErrInvalid, name)
			}
			return err
		}
	}
	keyless := slices.IndexFunc(q.rows, func(row segment.Row) bool {
		r, _ := decode(row)
		return r.Key == nil
	})
	if keyless >= 0 && s.isCompacted(ctx, name) {
		return fmt.Errorf("%w: row %d for topic %q: %w; set its key, as the envelope format allows", ErrInvalid, keyless+1, name, topic.ErrNoKey)
	}
	return nil
}

// isCompacted cannot fail, because local appends continue during a catalog outage. Cleaning keeps a
// row without a key that was accepted by mistake.
func (s *shardLog) isCompacted(ctx context.Context, name string) bool {
	t := &s.limits.policies
	asOf := t.witness.Compacted()
	t.mu.Lock()
	p, known := t.byName[name]
	t.mu.Unlock()
	if known && p.asOf == asOf && (!p.compacted && p.retry.IsZero() || s.now().Before(p.retry)) {
		return p.compacted
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTimeout)
	defer cancel()
	if _, compacted, err := s.limits.prefix.Get().LoadCompacted(ctx, statetable.Of(s.catalog), name); err != nil {
		p.asOf, p.retry = asOf, s.now().Add(policyRetry)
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
