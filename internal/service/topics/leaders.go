package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// NoLeader is the broker ID of a partition that no listener serves.
const NoLeader int32 = -1

func (s *Service) announceLeader(ctx context.Context, log broker.Log) error {
	if !s.Enabled() {
		return errNotYet
	}
	return topic.Announce(ctx, s.broker.State(), log.Chain(), log.Term(), s.options().Advertise, s.options().Zone)
}

// leaders caches the listeners of other writers.
type leaders struct {
	byChain map[segment.Chain]topic.Endpoint
	read    time.Time
}

// leadersAge bounds the queries of clients that all refresh their metadata after a failover.
const leadersAge = 250 * time.Millisecond

// lookupTime limits a lookup, after which the cached leaders are used.
const lookupTime = 2 * time.Second

func (s *Service) readLeaders(ctx context.Context) (map[segment.Chain]topic.Endpoint, error) {
	rows, err := s.broker.Catalog().Chains(ctx)
	if err != nil {
		return nil, err
	}
	now, err := s.broker.Catalog().Now(ctx)
	if err != nil {
		return nil, err
	}
	announced, err := topic.ReadAnnouncements(ctx, s.broker.State())
	if err != nil {
		return nil, err
	}
	byChain := map[segment.Chain]topic.Endpoint{}
	for i := range rows {
		row := &rows[i]
		if at, ok := announced.Listener(row.Chain, row.Term); ok && !row.Closed && now.Before(row.LeaseEnd) {
			byChain[row.Chain] = at
		}
	}
	return byChain, nil
}

// otherLeaders keeps the last known leaders while the catalog is unreachable.
func (s *Service) otherLeaders(ctx context.Context) map[segment.Chain]topic.Endpoint {
	cached := cmp.Or(s.leaders.Load(), &leaders{})
	if time.Since(cached.read) < leadersAge {
		return cached.byChain
	}
	lookup, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	byChain, err := s.readLeaders(lookup)
	if err != nil {
		byChain = cached.byChain
	}
	if ctx.Err() == nil {
		s.leaders.Store(&leaders{byChain, time.Now()})
	}
	return byChain
}

// LeaderOf returns the listener of a chain's owner, or ErrNoLeader.
func (s *Service) LeaderOf(ctx context.Context, c segment.Chain) (topic.Endpoint, error) {
	self := s.options().self
	if log := s.broker.LogOf(c); self.Host != "" && log.Exists() {
		if _, _, err := log.Span(ctx); err == nil {
			return self, nil
		}
	}
	if at, ok := s.otherLeaders(ctx)[c]; ok && at.ID != self.ID {
		return at, nil
	}
	return topic.Endpoint{ID: NoLeader}, fmt.Errorf("%w: shard %d; retry, or see strandline status", ErrNoLeader, c.Shard)
}

// MetadataQuery selects topics.
type MetadataQuery struct {
	All    bool // every topic that the caller may use
	Topics []string
	Create bool // create missing topics, if the caller may
}

// Metadata lists brokers and topics. Brokers has this writer, which is the controller, and every leader.
type Metadata struct {
	Brokers    []topic.Endpoint
	Controller int32
	Topics     []TopicLeaders // in the query's order
}

// TopicLeaders has a broker ID, or NoLeader, for each partition of a topic.
type TopicLeaders struct {
	Name    string
	Leaders []int32
	Err     error
}

// Metadata needs any scope. It reads the topics from the catalog, so it shows every earlier change.
func (s *Session) Metadata(ctx context.Context, q MetadataQuery) (out Metadata, _ error) {
	r, scope, err := s.rightsOfAny(anyScope...)
	if err != nil {
		return out, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return out, err
	}
	self := s.options().self
	brokers, byShard := map[int32]topic.Endpoint{self.ID: self}, make([]int32, s.caller.Shards())
	for shard := range byShard {
		at, err := s.LeaderOf(ctx, segment.Chain{Epoch: s.caller.Epoch(), Shard: segment.Shard(shard)})
		if byShard[shard] = at.ID; err == nil {
			brokers[at.ID] = at
		}
	}
	out.Controller = self.ID
	out.Brokers = slices.SortedFunc(maps.Values(brokers), func(a, b topic.Endpoint) int { return cmp.Compare(a.ID, b.ID) })
	var all map[string]Definition
	if q.All {
		if all, err = s.Definitions(ctx); err != nil {
			return out, err
		}
		q.Topics = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !s.VisibleTo(r, name) || all[name].Deleting })
	}
	for _, name := range q.Topics {
		t, rec := TopicLeaders{Name: name}, all[name]
		if !s.VisibleTo(r, name) {
			t.Err = s.caller.CheckStream(r, scope, prefix.Streams(name))
		} else if !q.All {
			rec, t.Err = s.findTopic(ctx, prefix, name, q.Create)
		}
		for i := int32(0); t.Err == nil && i < rec.Partitions; i++ {
			t.Leaders = append(t.Leaders, byShard[s.caller.ChainOf(prefix.Stream(name, i)).Shard])
		}
		out.Topics = append(out.Topics, t)
	}
	return out, nil
}

// findTopic returns a live topic. During a catalog outage it uses the cached one.
func (s *Session) findTopic(ctx context.Context, prefix topic.Prefix, name string, create bool) (Definition, error) {
	if err := prefix.CheckName(name); err != nil {
		return Definition{}, err
	}
	rec, err := s.Definition(ctx, name)
	if cached := s.Cached(name); broker.IsOutage(err) && cached.exists() {
		rec, err = cached, nil
	}
	if err == nil && create && !rec.exists() && s.createsOnFirstUse(name) {
		// A consumer without the right to create the topic waits for it, as if it had not asked.
		if _, err = s.CreateTopic(ctx, NewTopic{Name: name, Partitions: -1}); err == nil || broker.IsAny(err, ErrTopicExists, ErrTopicDeleting, access.ErrForbidden) {
			rec, err = s.Definition(ctx, name)
		}
	}
	return rec, cmp.Or(err, rec.checkLive(name))
}
