package topics

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// Producers continue while the database is unavailable, so neither Metadata nor Produce may wait for it then:
//
//   - Beforehand, each poll remembers the topics and their leaders, and a preparation opens and loads every
//     partition that this writer leads.
//   - In the outage, a step that needs the catalog anyway fails at once with a retriable error; see unlessOutage.
//
// No safety rule depends on noticing an outage.

// slowPoll is how long a poll of the topics may take before that counts as an outage.
const slowPoll = time.Second

func (s *Service) hasOutages() bool { return s.broker.Catalog().Server().Separate() }

// InOutage reports whether the database has stopped responding to this writer. It makes no request.
func (s *Service) InOutage() bool {
	log := s.broker.TopicLog()
	stalledAt := s.pollStalledAt.Load()
	if log == nil {
		return stalledAt != nil
	}
	// One slow query or dead connection is no outage while heartbeats succeed.
	return stalledAt != nil && log.CatalogRespondedAt().Before(*stalledAt) || log.InOutage()
}

// unlessOutage returns the context for a step that needs the catalog; see topic.UntilOutage.
func (s *Service) unlessOutage(ctx context.Context) (context.Context, context.CancelFunc) {
	if !s.hasOutages() {
		return ctx, func() {}
	}
	return topic.UntilOutage(ctx, s.InOutage)
}

// withoutWaiting runs a step with the context of unlessOutage, and reports the outage in place of the cancellation.
func withoutWaiting[T any](ctx context.Context, s *Service, step func(context.Context) (T, error)) (T, error) {
	ctx, cancel := s.unlessOutage(ctx)
	defer cancel()
	result, err := step(ctx)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return result, context.Cause(ctx)
	}
	return result, err
}

// watchPoll runs the query of a poll. An outage that it notices lasts until a poll or a heartbeat succeeds.
func (s *Service) watchPoll(ctx context.Context, query func(context.Context) error) error {
	if !s.hasOutages() {
		return query(ctx)
	}
	delays := s.broker.Delays()
	ctx, cancel := context.WithTimeout(ctx, delays.ForCatalog(catalogPatience)) // its connection may stay dead
	defer cancel()
	slow := time.AfterFunc(delays.ForCatalog(slowPoll), func() { s.pollStalledAt.Store(new(time.Now())) })
	err := query(ctx)
	slow.Stop()
	if err == nil {
		s.pollStalledAt.Store(nil)
	}
	return err
}

// preparation is a task of Run. It makes no query while neither the topics nor this writer's shards change.
type preparation struct {
	*Service
	// These describe the last complete run.
	directory *Directory
	logs      []broker.Log
	closes    uint64
}

func (p *preparation) step(ctx context.Context) error {
	if !p.Enabled() || p.InOutage() {
		return nil
	}
	d, logs, closes := p.LastDirectory(), p.ownLogs(), p.closings.Load()
	if d == p.directory && closes == p.closes && slices.Equal(logs, p.logs) {
		return nil
	}
	for page := range slices.Chunk(p.unprepared(d), topic.Page) {
		if complete, err := p.prepare(ctx, page); !complete {
			return err
		}
	}
	p.directory, p.logs, p.closes = d, logs, closes
	return nil
}

func (s *Service) ownLogs() (logs []broker.Log) {
	e := s.broker.As(broker.Caller{})
	for shard := range segment.Shard(e.Shards()) {
		if log := s.broker.LogOf(segment.Chain{Epoch: e.Epoch(), Shard: shard}); log.Exists() {
			logs = append(logs, log)
		}
	}
	return logs
}

// unprepared returns the partitions of this writer whose next batch may need the catalog.
func (s *Service) unprepared(d *Directory) (partitions []Partition) {
	prefix := s.broker.PrefixCache().Get()
	for _, name := range slices.Sorted(maps.Keys(d.ByName)) {
		rec := d.ByName[name]
		for i := int32(0); i < rec.Partitions && !rec.Deleting; i++ {
			p, log := Partition{name, i}, s.broker.StreamLog(prefix.Stream(name, i))
			s.mu.Lock()
			open := s.partitions[p]
			s.mu.Unlock()
			prepared := open != nil && open.log == log && open.prepared.Load()
			if log.Exists() && !prepared {
				partitions = append(partitions, p)
			}
		}
	}
	return partitions
}

// prepare makes the requests of some partitions' first batch.
func (s *Service) prepare(ctx context.Context, partitions []Partition) (complete bool, _ error) {
	opened := s.For(s.broker.As(broker.Caller{})).openAllowed(ctx, partitions)
	streams := map[broker.Log][]string{}
	for _, p := range opened {
		if err := s.journalTopics(ctx, p); err != nil {
			return false, err
		}
		streams[p.log] = append(streams[p.log], p.stream)
	}
	for _, log := range s.ownLogs() {
		if err := s.loadEndsOf(ctx, log, streams[log]); err != nil {
			return false, err
		}
	}
	for _, p := range opened {
		p.prepared.Store(p.log.Topics().Loaded(p.stream))
	}
	return len(opened) == len(partitions), nil
}
