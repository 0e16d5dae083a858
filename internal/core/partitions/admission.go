package partitions

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/topic"
)

const (
	// maxPolicies bounds the topics that a writer remembers.
	maxPolicies = 100_000
	// policyRetry is how long appends use the last known policy after a failed lookup.
	policyRetry = 30 * time.Second
)

// topicPolicies remembers which native rows the topics accept. A topic costs one query, and another
// whenever the witness reports that some topic has become compacted or has begun an import.
type topicPolicies struct {
	mu     sync.Mutex
	byName map[string]topicPolicy
}

type topicPolicy struct {
	topic.Admission
	asOf    string    // Witness.Compacted before the lookup
	retry   time.Time // zero unless the lookup failed
	imports uint64    // counts the topic's imported appends, each of which outdates earlier lookups
}

func (t *topicPolicies) get(name string) (p topicPolicy, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, known = t.byName[name]
	return p, known
}

// put ignores a policy that an import has outdated.
func (t *topicPolicies) put(name string, p topicPolicy) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName[name].imports == p.imports {
		t.store(name, p)
	}
}

// noteImport makes the topic's native appends look it up, even before the witness reports the import.
func (t *topicPolicies) noteImport(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.store(name, topicPolicy{Admission: topic.Admission{Copying: true}, imports: t.byName[name].imports + 1})
}

// NoteImport implements topic.Log.
func (t *Topics) NoteImport(name string) { t.policies.noteImport(name) }

func (t *topicPolicies) store(name string, p topicPolicy) {
	if t.byName == nil || len(t.byName) >= maxPolicies {
		t.byName = map[string]topicPolicy{}
	}
	t.byName[name] = p
}

// admitted is a topic's count of imported appends, from before a native append was checked.
type admitted struct {
	topic   string
	imports uint64
}

func (t *topicPolicies) current(name string) admitted {
	p, _ := t.get(name)
	return admitted{name, p.imports}
}

// excludesImport reports whether this writer has appended ordinary rows to a partition. Its import has
// then ended or cannot begin, until the deletion of its topic unloads it.
func (s *Shard) excludesImport(stream string) bool {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c := s.counters.byStream[stream]
	return c != nil && c.ordinary && c.next() > 0
}

// admission returns what a partition's topic requires. Local appends continue during a catalog outage,
// so a failed lookup normally leaves the last result in effect. Cleaning keeps a row without a key
// that was accepted by mistake.
func (s *Shard) admission(ctx context.Context, name, stream string, keyless bool) (topic.Admission, error) {
	t := s.opts.Topics
	asOf := t.witness.Compacted()
	p, known := t.policies.get(name)
	current := known && p.asOf == asOf
	// The witness does not report that a requirement has ended, so a refusal needs a new lookup.
	refuses := p.Copying || keyless && p.NeedsKeys
	if current && !refuses && p.retry.IsZero() {
		return p.Admission, nil
	}
	noImport := s.excludesImport(stream)
	if noImport && !keyless {
		return topic.Admission{}, nil
	}
	// A partition that is not loaded needs the catalog anyway.
	mustSucceed := p.Copying && !noImport || !s.Loaded(stream)
	if !mustSucceed {
		if current && s.opts.Now().Before(p.retry) {
			return topic.Admission{NeedsKeys: p.NeedsKeys}, nil
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
		defer cancel()
	}
	switch found, err := s.loadAdmission(ctx, name); {
	case err == nil:
		p = topicPolicy{Admission: found, asOf: asOf, imports: p.imports}
	case found.ImportEnded && !noImport:
		t.NoteImport(name) // the next lookup must succeed too
		return topic.Admission{}, err
	case mustSucceed:
		return topic.Admission{}, err
	default:
		p.asOf, p.retry = asOf, s.opts.Now().Add(policyRetry)
	}
	t.policies.put(name, p)
	return topic.Admission{NeedsKeys: p.NeedsKeys, Copying: p.Copying && !noImport}, nil
}

// loadAdmission also journals the end of an import, if the importer's request failed before that.
// Otherwise a rebuild would resume the import, and take native rows for imported ones.
func (s *Shard) loadAdmission(ctx context.Context, name string) (topic.Admission, error) {
	found, err := s.opts.Topics.prefix.Get().LoadAdmission(ctx, s.opts.State, name)
	if err != nil || !found.ImportEnded {
		return found, err
	}
	if err := journal.Resume(ctx, s.opts.State, func(key string) bool { return key == topic.TopicKeys+name }); err != nil {
		return found, fmt.Errorf("no rows were appended, because the end of the import of topic %q must be journaled first: %w", name, err)
	}
	return found, nil
}
