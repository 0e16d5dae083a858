//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// longestRebalance covers a writer's longest probation, and an exchange of shards after it.
const longestRebalance = 12 * time.Minute

// awaitLastMove keeps the moves that a round has caused out of the next one. It reports whether they have ended.
func (s *strandlinePlatform) awaitLastMove() bool {
	began, first := time.Now(), s.checkAssignment()
	if first == nil {
		return true
	}
	s.event("  shards may still move: %v", first)
	var err error
	final := s.within(longestRebalance, time.Second, func() bool {
		err = s.checkAssignment()
		return err == nil
	})
	if !final {
		s.fault("unbalanced", "after %v: %v", longestRebalance, err)
		return false
	}
	s.event("  no move is planned after %.1f s", time.Since(began).Seconds())
	s.awaitService()
	return true
}

// checkAssignment returns why a shard may move without another event, or nil.
func (s *strandlinePlatform) checkAssignment() error {
	ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
	defer cancel()
	epochs, err := s.catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	latest := epochs[len(epochs)-1]
	v, err := assign.Read(ctx, s.catalog, latest.Epoch)
	if err != nil {
		return err
	}
	v.Members = slices.DeleteFunc(v.Members, func(m assign.Member) bool { return m.Draining || m.Age > assign.OverdueAfter })
	if len(v.Members) != len(s.brokers) {
		return fmt.Errorf("%d writers have a recent heartbeat, not %d", len(v.Members), len(s.brokers))
	}
	v.Weights = gameWeights(latest.Shards, s.otherTopics)
	if !slices.ContainsFunc(v.Members, func(m assign.Member) bool { return m.Weights == v.Weights.Digest() }) {
		return fmt.Errorf("no writer counts %v partitions in the shards", v.Weights)
	}
	return checkNoMovePlanned(v)
}

// gameWeights counts the partitions of the application's topics, and of some others, in each shard.
func gameWeights(shards uint32, others map[string]int32) assign.Weights {
	partitions := map[string]int32{"input": gamePartitions, "output": gamePartitions}
	maps.Copy(partitions, others)
	weights := make(assign.Weights, shards)
	for name, count := range partitions {
		for p := range count {
			weights[segment.ShardOf(topic.DefaultPrefix.Stream(name, p), shards)]++
		}
	}
	return weights
}

// checkNoMovePlanned asks the writers' planner what they will do once all their waits are over. It changes v.
func checkNoMovePlanned(v *assign.View) error {
	for i := range v.Shards {
		if s := &v.Shards[i]; !s.Current() || s.Claim.Released {
			return fmt.Errorf("shard %d is changing its owner", s.Row.Shard)
		}
	}
	planner := observeCalm(v)
	for _, m := range v.Members {
		switch plan := planner.Plan(v, m, nil); {
		case m.Unfit || m.Stalled:
			return fmt.Errorf("the writer at %s has not recovered", m.Address)
		case plan.Waiting > 0:
			return fmt.Errorf("%d shards have no responsive owner", plan.Waiting)
		case len(plan.Give) > 0:
			return fmt.Errorf("the writer at %s has %d shards, and will hand over shard %d", m.Address, len(plan.Take), plan.Give[0].Shard)
		case plan.Offered:
			return errors.New("a handover is announced")
		}
	}
	return nil
}

// observeCalm returns a planner that has seen the members of v run undisturbed for longestRebalance.
func observeCalm(v *assign.View) *assign.Planner {
	planner, start := new(assign.Planner), time.Now()
	for passed := time.Duration(0); passed < longestRebalance; passed += assign.Heartbeat {
		for i := range v.Members {
			m := &v.Members[i]
			m.Version, m.Stable, m.Unreached = m.Version+1, true, nil
			m.Probation, m.Lagging, m.Latency = nil, false, latency.Report{}
		}
		planner.Observe(v, start.Add(passed))
	}
	return planner
}
