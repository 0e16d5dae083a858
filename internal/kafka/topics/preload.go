package topics

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/dbsession"
)

// loadPatience is how long a request waits for Preload. It then serves the partitions that are ready.
const loadPatience = 500 * time.Millisecond

// Preload makes the requests of many partitions' first use together, and returns the session for the
// rest of one Produce request. It reports no error: a partition that it leaves out is loaded singly.
func (s *Session) Preload(ctx context.Context, partitions []Partition) *Session {
	return s.preload(ctx, toProduce, partitions, loadPatience)
}

func (s *Session) preload(ctx context.Context, need broker.Need, partitions []Partition, patience time.Duration) *Session {
	if len(partitions) < 2 {
		return s
	}
	var cold []Partition
	s.mu.Lock()
	for _, p := range partitions {
		if open := s.partitions[p]; open == nil || !open.endLoaded() || open.log.Served().Err() != nil {
			cold = append(cold, p)
		}
	}
	s.mu.Unlock()
	if len(cold) < 2 || s.InOutage() {
		return s
	}
	ctx, cancel := s.unlessOutage(ctx)
	defer cancel()
	s = new(*s)
	s.loadTogether(ctx, s.openTogether(ctx, need, cold), patience)
	return s
}

// openTogether returns the partitions for which openPartition would succeed.
func (s *Session) openTogether(ctx context.Context, need broker.Need, partitions []Partition) []*partition {
	grant, err := s.caller.Grant(need)
	if err != nil {
		return nil
	}
	prefix := s.broker.PrefixCache().Get()
	return s.openAllowed(ctx, slices.DeleteFunc(partitions, func(p Partition) bool {
		stream := prefix.Stream(p.Topic, p.Index)
		return !grant.Allows(broker.OnPartition(p.Topic, stream)) || !prefix.Has(stream)
	}))
}

// openAllowed is openTogether without a check of rights. One query keeps missing partitions from being
// registered. A second one follows the registration; see partition.
func (s *Session) openAllowed(ctx context.Context, partitions []Partition) (opened []*partition) {
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForCatalog(lookupTime))
	defer cancel()
	var unknown, names []string
	var err error
	prefix := s.broker.PrefixCache().Get()
	for _, p := range partitions {
		if s.Cached(p.Topic).CheckPartition(p) != nil {
			unknown = append(unknown, p.Topic)
		}
	}
	if s.preloaded, err = s.DefinitionsOf(ctx, unknown); err != nil {
		return nil
	}
	registered := make([]*partition, len(partitions))
	for i, p := range partitions {
		rec, read := s.preloaded[p.Topic]
		stream := prefix.Stream(p.Topic, p.Index)
		if log := s.broker.StreamLog(stream); log.Exists() && (!read || rec.CheckPartition(p) == nil) {
			if registered[i] = s.register(p, stream, log); registered[i].record.Load() == nil {
				names = append(names, p.Topic)
			}
		}
	}
	defined, _ := s.DefinitionsOf(ctx, names) // after an error, openPartition tries again
	maps.Copy(s.preloaded, defined)
	shared, failed := map[string]*Definition{}, map[*partition]bool{}
	for name, rec := range defined {
		shared[name] = &rec
	}
	for i, open := range registered {
		switch p := partitions[i]; {
		case open == nil:
		case open.record.Load() == nil && defined[p.Topic].CheckPartition(p) != nil:
			failed[open] = true
		default:
			open.define(shared[p.Topic])
			opened = append(opened, open)
		}
	}
	if len(failed) > 0 {
		s.close(func(_ Partition, open *partition) bool { return failed[open] })
	}
	return opened
}

// loadTogether loads the partitions' ends in the background. Only the request that starts a load waits for it.
func (s *Service) loadTogether(ctx context.Context, partitions []*partition, patience time.Duration) {
	var logs []broker.Log
	streams := map[broker.Log][]string{}
	for _, p := range partitions {
		if p.loadStarted.olderThan(readTime) && !p.log.Topics().Loaded(p.stream) {
			if p.loadStarted.set(); streams[p.log] == nil {
				logs = append(logs, p.log)
			}
			streams[p.log] = append(streams[p.log], p.stream)
		}
	}
	deadline, done := time.Now().Add(patience), make([]chan struct{}, len(logs))
	for i, log := range logs {
		done[i] = make(chan struct{})
		go func(ctx context.Context) {
			defer close(done[i])
			_ = s.load(ctx, log, streams[log]) // each partition's next use reports its error
		}(wakeup.Of(ctx).Start(dbsession.Detach(ctx), "load "+log.Chain().String()))
	}
	for _, loaded := range done {
		if left := time.Until(deadline); left > 0 {
			awaitDone(ctx, loaded, left)
		}
	}
	for _, p := range partitions {
		if p.log.Topics().Loaded(p.stream) {
			_, _ = p.view(ctx) // for endLoaded
		}
	}
}

func (s *Service) load(ctx context.Context, log broker.Log, streams []string) (err error) {
	defer confinePanic(&err)
	ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(readTime))
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	wakeup.Yield(ctx)
	return log.Topics().Load(ctx, streams)
}
