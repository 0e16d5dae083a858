package partitions

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

const (
	// maxPolicies bounds the topics that a writer remembers.
	maxPolicies = 100_000
	// policyRetry is how long appends use the last known policy after a failed lookup.
	policyRetry = 30 * time.Second
)

// topicPolicies remembers which native rows the topics accept. A topic costs one query per partition
// that is loaded, and another whenever the witness reports that some topic has become compacted or has begun an import.
type topicPolicies struct {
	mu     sync.Mutex
	byName map[string]topicPolicy
}

type topicPolicy struct {
	topic.Admission
	asOf    string    // Witness.Compacted before the lookup
	found   time.Time // when the last lookup succeeded
	retry   time.Time // zero unless the lookup failed
	imports uint64    // counts the topic's imported appends, each of which outdates earlier lookups
}

// accepts reports whether a current policy lets an append pass without a lookup. The witness does
// not report that a requirement has ended, so a refusal always needs one.
func (p topicPolicy) accepts(keyless bool) bool {
	lookupFailed := !p.retry.IsZero()
	lacksKeys := keyless && p.NeedsKeys
	return !lookupFailed && !lacksKeys && !p.Copying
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

// admission returns what a partition's topic requires.
func (s *Shard) admission(ctx context.Context, name, stream string, keyless bool) (topic.Admission, error) {
	asOf := s.opts.Topics.witness.Compacted()
	cached, known := s.opts.Topics.policies.get(name)
	current := known && cached.asOf == asOf
	if current && cached.accepts(keyless) {
		return cached.Admission, nil
	}
	l := policyLookup{topic: name, asOf: asOf, cached: cached, mayImport: !s.excludesImport(stream)}
	if !l.mayImport && !keyless { // neither requirement can apply
		return topic.Admission{}, nil
	}
	// A partition that is not loaded needs the catalog anyway.
	if l.forPartition(cached).Copying || !s.Loaded(stream) {
		return s.requirePolicy(ctx, l)
	}
	if failedRecently := current && s.opts.Now().Before(cached.retry); failedRecently {
		return l.forPartition(cached), nil
	}
	return s.refreshPolicy(ctx, l)
}

// policyLookup is what a native append knows before it looks up its topic.
type policyLookup struct {
	topic, asOf string
	cached      topicPolicy
	mayImport   bool // see excludesImport
}

// forPartition returns the part of a policy that applies to the append's partition.
func (l policyLookup) forPartition(p topicPolicy) topic.Admission {
	return topic.Admission{NeedsKeys: p.NeedsKeys, Copying: p.Copying && l.mayImport, Partitions: p.Partitions}
}

// requirePolicy looks up a topic and caches its policy. With an error, ImportEnded means that the
// partition must wait until the end of its import is journaled.
func (s *Shard) requirePolicy(ctx context.Context, l policyLookup) (topic.Admission, error) {
	found, err := s.loadAdmission(ctx, l.topic)
	if err != nil {
		awaitsJournal := found.ImportEnded && l.mayImport
		if awaitsJournal {
			s.opts.Topics.NoteImport(l.topic) // the next lookup must succeed too
		}
		return topic.Admission{ImportEnded: awaitsJournal}, err
	}
	p := topicPolicy{Admission: found, asOf: l.asOf, found: s.opts.Now(), imports: l.cached.imports}
	s.opts.Topics.policies.put(l.topic, p)
	return l.forPartition(p), nil
}

// refreshPolicy leaves the cached policy in effect if the lookup fails, because local appends continue
// during a catalog outage. Cleaning keeps a row without a key that was accepted by mistake.
func (s *Shard) refreshPolicy(ctx context.Context, l policyLookup) (topic.Admission, error) {
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), s.opts.extend(queryTimeout))
	defer cancel()
	if found, err := s.requirePolicy(ctx, l); err == nil || found.ImportEnded {
		return found, err
	}
	p := l.cached
	p.asOf, p.retry = l.asOf, s.opts.Now().Add(policyRetry)
	s.opts.Topics.policies.put(l.topic, p)
	p.Partitions = 0 // the topic may have grown
	return l.forPartition(p), nil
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
