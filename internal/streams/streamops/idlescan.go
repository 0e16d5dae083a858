package streamops

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A stream looks idle when the frontier of its rule passes its last published row. Only its shard's
// owner knows whether it has newer rows, so the auditor stores a request for that owner (idledelete.go).
// A stream that continues is seen again when the frontier passes its new last row.

// idleRequest asks for the deletion of up to batchSize streams of one chain. It has no names, so a
// purge need not erase it.
type idleRequest struct {
	// RulesVersion is that of the scan. A scan with newer rules starts again, and replaces the request.
	RulesVersion int64         `json:"rules_version"`
	Idle         time.Duration `json:"idle"`
	Streams      []idleStream  `json:"streams"`
}

// idleStream had no append for the request's time, unless it has a row after Last.
type idleStream struct {
	ID   int64       `json:"id"`
	Last segment.Pos `json:"last"`
}

func idleKeys(c segment.Chain) string { return statetable.Idle + c.String() + "/" }

// put derives the key from the content, so that two auditors never replace each other's requests.
func (r *idleRequest) put(c segment.Chain) catalog.StateChange {
	value, _ := json.Marshal(r) // no field can fail to encode
	return catalog.StateChange{Key: fmt.Sprintf("%s%016x", idleKeys(c), xxhash.Sum64(value)), Value: value, Expect: catalog.AnyVersion}
}

func decodeIdleRequest(rec *catalog.StateRecord) (idleRequest, error) {
	var r idleRequest
	if json.Unmarshal(rec.Value, &r) != nil || r.Idle <= 0 || len(r.Streams) > batchSize {
		return r, statetable.Unreadable(rec.Key)
	}
	return r, nil
}

// idleRules decides which streams can be deleted as idle.
type idleRules struct {
	rules  catalog.PrefixRules
	topics topic.Prefix
}

// loadIdleRules makes no query without an idle rule.
func (m *Manager) loadIdleRules(ctx context.Context, rules catalog.PrefixRules) (idleRules, error) {
	if !rules.HasIdle() {
		return idleRules{}, nil
	}
	topics, err := topic.LoadPrefix(ctx, m.state)
	return idleRules{rules, topics}, err
}

// of returns how long a stream may be idle, or 0 for any time. A partition lives as long as its topic.
func (r idleRules) of(stream string) time.Duration {
	rule := r.rules.RuleFor(stream)
	if !rule.Idle || r.topics.Has(stream) || segment.CheckStream(stream) != nil {
		return 0
	}
	return rule.Age
}

// findIdle visits the live streams whose last row is in one of the refs, and has reached their idle time.
func (e *expiry) findIdle(ctx context.Context, refs []catalog.Ref, w window) error {
	ends := map[string]segment.Pos{}
	for i := range refs {
		r := &refs[i]
		if idle := e.idle.of(r.Stream); idle != 0 && r.Last < w.frontiers[idle].Below {
			ends[r.Stream] = segment.Later(ends[r.Stream], r.LastPos())
		}
	}
	if len(ends) == 0 {
		return nil
	}
	streams, err := e.cat.FindStreams(ctx, slices.Sorted(maps.Keys(ends)))
	if err != nil {
		return err
	}
	streams = slices.DeleteFunc(streams, func(s catalog.Stream) bool { return s.Last != ends[s.Name] || s.Last.Less(s.LiveFrom) })
	slices.SortFunc(streams, func(a, b catalog.Stream) int { return cmp.Compare(a.Last.Seq, b.Last.Seq) })
	return e.visitIdle(streams)
}

// idleRequester turns the idle streams of one run into requests.
type idleRequester struct {
	*expiry
	rulesVersion int64
	allow        func(context.Context) error
	unsent       map[idleGroup][]idleStream
}

type idleGroup struct {
	shard segment.Shard // in the serving epoch
	idle  time.Duration
}

// add stores the requests that are full. After an error, the streams remain for flush.
func (r *idleRequester) add(ctx context.Context, streams []catalog.Stream) error {
	shards := r.servingEpoch().Shards
	for i := range streams {
		s := &streams[i]
		g := idleGroup{segment.ShardOf(s.Name, shards), r.idle.of(s.Name)}
		r.unsent[g] = append(r.unsent[g], idleStream{s.ID, s.Last})
	}
	return r.store(ctx, batchSize)
}

// flush must succeed before the run's progress is saved.
func (r *idleRequester) flush(ctx context.Context) error { return r.store(ctx, 1) }

// store uses one transaction, so that an owner finds the small requests of its shards together.
func (r *idleRequester) store(ctx context.Context, atLeast int) error {
	var puts []catalog.StateChange
	rest := map[idleGroup][]idleStream{}
	for g, streams := range r.unsent {
		for len(streams) >= atLeast {
			n := min(len(streams), batchSize)
			request := idleRequest{r.rulesVersion, g.idle, streams[:n]}
			puts, streams = append(puts, request.put(segment.Chain{Epoch: r.servingEpoch().Epoch, Shard: g.shard})), streams[n:]
		}
		rest[g] = streams
	}
	if len(puts) == 0 {
		return nil
	}
	if err := r.allow(ctx); err != nil {
		return err
	}
	slices.SortFunc(puts, func(a, b catalog.StateChange) int { return cmp.Compare(a.Key, b.Key) })
	if err := r.updateInBatches(ctx, slices.CompactFunc(puts, func(a, b catalog.StateChange) bool { return a.Key == b.Key })); err != nil {
		return fmt.Errorf("request the deletion of idle streams: %w", err)
	}
	r.unsent = rest
	return nil
}

// dropOutdated deletes the requests of older rules and epochs, whose streams this run finds again.
func (r *idleRequester) dropOutdated(ctx context.Context) error {
	if r.idleEpoch() == 0 {
		return nil
	}
	records, err := catalog.AllState(ctx, r.state, statetable.Idle)
	if err != nil {
		return err
	}
	current := idleKeys(segment.Chain{Epoch: r.idleEpoch()}) // keys sort by chain
	var outdated []catalog.StateChange
	for i := range records {
		rec := &records[i]
		request, err := decodeIdleRequest(rec)
		olderRules := err == nil && request.RulesVersion < r.rulesVersion
		if olderRules || rec.Key < current {
			outdated = append(outdated, removal(rec.Key))
		}
	}
	return r.updateInBatches(ctx, outdated)
}

func removal(key string) catalog.StateChange {
	return catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion}
}

func (m *Manager) updateInBatches(ctx context.Context, changes []catalog.StateChange) error {
	for batch := range slices.Chunk(changes, batchSize) {
		if _, err := m.state.UpdateState(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// servingEpoch returns the epoch that takes appends. That of a reshard exists before it does so.
func (e *expiry) servingEpoch() *catalog.Topology {
	n := len(e.epochs)
	if n > 1 && e.epochs[n-1].State == catalog.TopologyOpening && e.epochs[n-2].State != catalog.TopologyClosed {
		return &e.epochs[n-2]
	}
	return &e.epochs[n-1]
}

// idleEpoch returns the epoch whose owners get requests, or 0 without an idle rule.
func (e *expiry) idleEpoch() segment.Epoch {
	if e.idle.rules == nil || len(e.epochs) == 0 {
		return 0
	}
	return e.servingEpoch().Epoch
}

// addStreams counts all live rows of up to batchSize streams.
func (s *Size) addStreams(ctx context.Context, cat catalog.Catalog, names []string) error {
	const firstRefs = 4 // most idle streams are small
	requests := make([]catalog.PlanRequest, len(names))
	for i, name := range names {
		requests[i] = catalog.PlanRequest{Stream: name, Limit: firstRefs}
	}
	for len(requests) > 0 {
		plans, err := streambatch.PlanStreams(ctx, cat, requests)
		if err != nil {
			return err
		}
		var next []catalog.PlanRequest
		for i, q := range requests {
			p := &plans[i]
			s.addPlan(p, q.From)
			if p.More && len(p.Refs) > 0 {
				q.From, q.Limit = p.Refs[len(p.Refs)-1].LastPos().Next(), min(4*q.Limit, maxDatedRefs)
				next = append(next, q)
			}
		}
		requests = next
	}
	return nil
}
