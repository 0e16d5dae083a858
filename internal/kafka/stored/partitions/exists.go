package partitions

import (
	"context"
	"fmt"
	"time"
)

// absentTopicTime is how long a writer relies on a lookup that found no topic. The witness does not
// report that one is created.
const absentTopicTime = time.Second

// checkExists refuses a partition that its topic does not have, because no consumer would get its rows.
// Without such a topic, the stream is an ordinary one until a topic adopts it.
func (s *Shard) checkExists(ctx context.Context, stream string) error {
	name, number, _ := s.opts.Topics.prefix.Get().Parse(stream)
	l, known := s.lookupOf(name, !s.excludesImport(stream))
	lookUp := s.refreshPolicy
	switch {
	case !s.Loaded(stream): // it needs the catalog anyway, and the topic may have been deleted and created again
		lookUp = s.requirePolicy
	case !known: // a Kafka request has loaded it
		return nil
	case number < l.cached.Partitions, l.cached.Copying, s.skipsLookup(l.cached):
		return nil
	}
	found, err := lookUp(ctx, l)
	if err != nil {
		return err
	}
	if found.Partitions == 0 || number < found.Partitions {
		return nil
	}
	return noPartition(stream, name, found.Partitions)
}

// checkMisnumbered is checkExists for a stream that no partition can have, such as TOPIC/07.
func (s *Shard) checkMisnumbered(ctx context.Context, stream string) error {
	name, ok := s.opts.Topics.prefix.Get().Misnumbered(stream)
	if !ok {
		return nil
	}
	l, _ := s.lookupOf(name, false)
	if s.skipsLookup(l.cached) {
		return nil
	}
	found, err := s.refreshPolicy(ctx, l)
	if err != nil {
		return err
	}
	if found.Partitions == 0 {
		return nil
	}
	return noPartition(stream, name, found.Partitions)
}

func (s *Shard) lookupOf(name string, mayImport bool) (_ policyLookup, known bool) {
	asOf := s.opts.Topics.witness.Compacted()
	cached, known := s.opts.Topics.policies.get(name)
	return policyLookup{topic: name, asOf: asOf, cached: cached, mayImport: mayImport}, known
}

// skipsLookup reports whether a recent lookup failed, or found no topic.
func (s *Shard) skipsLookup(p topicPolicy) bool {
	now := s.opts.Now()
	recentlyAbsent := p.Partitions == 0 && now.Sub(p.found) < absentTopicTime
	return recentlyAbsent || now.Before(p.retry)
}

func noPartition(stream, name string, partitions int32) error {
	return &InvalidError{fmt.Errorf("stream %q is not a partition of topic %q; nothing was appended: use a number from 0 to %d, or add partitions with strandline topics alter",
		stream, name, partitions-1)}
}
