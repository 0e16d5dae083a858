package topics

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// librdkafka sends a ListOffsets request for each partition. So a run of such requests in one topic
// loads the neighbouring partitions together, and looks up their first offsets under a read lease.

const (
	// A run is loneRun requests that need the catalog within loneRunTime.
	loneRun     = 8
	loneRunTime = 10 * time.Second
)

// loneLookups has the partitions of recent requests, by topic.
type loneLookups struct {
	mu      sync.Mutex
	since   time.Time
	byTopic map[string]map[int32]bool
}

// add reports whether a request completes a run.
func (l *loneLookups) add(p Partition) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > loneRunTime {
		l.since, l.byTopic = time.Now(), map[string]map[int32]bool{}
	}
	if l.byTopic[p.Topic] == nil {
		l.byTopic[p.Topic] = map[int32]bool{}
	}
	if l.byTopic[p.Topic][p.Index] = true; len(l.byTopic[p.Topic]) < loneRun {
		return false
	}
	delete(l.byTopic, p.Topic)
	return true
}

// listLone reports whether it has filled in the result of a request's only lookup.
func (s *Session) listLone(ctx context.Context, l *OffsetLookup) bool {
	open, err := s.openPartition(ctx, toListOffsets, l.Partition)
	if err != nil {
		l.Offset, l.RecordTime, l.Err = -1, -1, err
		return true
	}
	needsStart := l.Timestamp == Earliest && !s.isStartLeased(open)
	if needsCatalog := needsStart || !open.endLoaded(); needsCatalog && s.lone.add(l.Partition) {
		s.loadNeighbours(ctx, l, open.record.Load().Partitions)
	}
	if l.Timestamp != Earliest || !s.isStartLeased(open) {
		return false
	}
	if _, err := open.view(ctx); err != nil { // the writer may have lost the shard
		return false
	}
	l.Offset, l.RecordTime, l.Err = open.knownFirst().offset, -1, nil
	return true
}

func (s *Service) isStartLeased(p *partition) bool {
	lease := p.startLease.Load()
	return lease != nil && s.broker.LeaseValid(*lease)
}

// loadNeighbours covers the page of partitions that a lookup is in. A failure only costs time.
func (s *Session) loadNeighbours(ctx context.Context, l *OffsetLookup, partitions int32) {
	var page []Partition
	first := l.Index - l.Index%topic.Page
	for i := first; i < min(first+topic.Page, partitions); i++ {
		page = append(page, Partition{l.Topic, i})
	}
	if s.preload(ctx, toListOffsets, page, lookupTime); l.Timestamp != Earliest {
		return
	}
	var unleased []*partition
	s.mu.Lock()
	for _, p := range page {
		if open := s.partitions[p]; open != nil && !s.isStartLeased(open) {
			unleased = append(unleased, open)
		}
	}
	s.mu.Unlock()
	lease := s.broker.NewReadLease()
	for i, offset := range s.starts(ctx, unleased) {
		if offset >= 0 {
			unleased[i].startLease.Store(&lease)
		}
	}
}
