package topics

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

func (p *partition) mayLackEntry() bool {
	return p.record.Load() != nil && !p.topicJournaled.Load()
}

// journalTopics completes a creation, a claim or a final phase whose request, on any writer, failed between
// its commit and its journal entry. It precedes appends, because a rebuild without that entry would lack the
// topic, or confuse imported and produced records. One query serves all open partitions.
func (s *Service) journalTopics(ctx context.Context, needed *partition) error {
	if !needed.mayLackEntry() {
		return nil
	}
	covered, keys := []*partition{needed}, map[string]bool{topic.TopicKeys + needed.topic: true}
	s.mu.Lock()
	for _, p := range s.partitions {
		if p.mayLackEntry() {
			covered, keys[topic.TopicKeys+p.topic] = append(covered, p), true
		}
	}
	s.mu.Unlock()
	ctx, cancel := s.unlessOutage(ctx)
	defer cancel()
	if err := journal.Resume(ctx, s.broker.State(), func(key string) bool { return keys[key] }); err != nil {
		return err
	}
	for _, p := range covered {
		p.topicJournaled.Store(true)
	}
	return nil
}
