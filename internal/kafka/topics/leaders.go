package topics

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// NoLeader is the broker ID of a partition that no listener serves.
const NoLeader int32 = -1

func (s *Service) announceLeader(ctx context.Context, log broker.Log) error {
	if !s.Enabled() {
		return errNotYet
	}
	o := s.options()
	return topic.Announce(ctx, s.broker.State(), log.Chain(), log.Term(), topic.Leader{Address: o.Advertise, External: o.External, Zone: o.Zone, PartitionLimit: o.PartitionLimit})
}

// leaders caches the listeners of other writers.
type leaders struct {
	byChain map[segment.Chain]topic.Endpoint // a chain without a leader has NoLeader and its shard's last rack
	read    time.Time
}

// leadersAge bounds the queries of clients that all refresh their metadata after a failover.
const leadersAge = 250 * time.Millisecond

// lookupTime limits a lookup, after which the cached leaders are used.
const lookupTime = 2 * time.Second

func (s *Service) readLeaders(ctx context.Context) (map[segment.Chain]topic.Endpoint, error) {
	var rows []catalog.ChainRow
	var now time.Time
	var announced topic.Announcements // by term, so any order of the reads finds the right leader or none
	err := s.broker.Delays().Overlap(
		func() (err error) { rows, err = s.broker.Catalog().Chains(ctx); return err },
		func() (err error) { now, err = s.broker.Catalog().Now(ctx); return err },
		func() (err error) { announced, err = topic.ReadAnnouncements(ctx, s.broker.State()); return err },
	)
	if err != nil {
		return nil, err
	}
	if s.hasOutages() {
		s.announced.Store(&announced)
	}
	byChain := map[segment.Chain]topic.Endpoint{}
	for i := range rows {
		row := &rows[i]
		at, ok := announced.Listener(row.Chain, row.Term)
		if !ok || row.Closed || !now.Before(row.LeaseEnd) {
			at = topic.Endpoint{ID: NoLeader, Rack: at.Rack}
		}
		byChain[row.Chain] = at
	}
	return byChain, nil
}

// otherLeaders keeps the last known leaders while the catalog is unreachable.
func (s *Service) otherLeaders(ctx context.Context) map[segment.Chain]topic.Endpoint {
	cached := cmp.Or(s.leaders.Load(), &leaders{})
	if time.Since(cached.read) < leadersAge {
		return cached.byChain
	}
	lookup, cancel := context.WithTimeout(ctx, s.broker.Delays().ForCatalog(lookupTime))
	defer cancel()
	byChain, err := withoutWaiting(lookup, s, s.readLeaders)
	if err != nil {
		byChain = s.lastLeaders(cached)
	}
	if ctx.Err() == nil {
		s.leaders.Store(&leaders{byChain, time.Now()})
	}
	return byChain
}

// lastLeaders prefers the announcements of the last poll, because no client may have requested a lookup for a long time.
func (s *Service) lastLeaders(cached *leaders) map[segment.Chain]topic.Endpoint {
	announced := s.announced.Load()
	if announced == nil {
		return cached.byChain
	}
	e, byChain := s.broker.As(broker.Caller{}), map[segment.Chain]topic.Endpoint{}
	for shard := range segment.Shard(e.Shards()) {
		c := segment.Chain{Epoch: e.Epoch(), Shard: shard}
		at, ok := announced.Latest(c)
		if !ok {
			at = topic.Endpoint{ID: NoLeader, Rack: at.Rack}
		}
		byChain[c] = at
	}
	return byChain
}

// leads reports whether this writer serves a log. Appends need no confirmed claim, so it remains the leader in an outage.
func (s *Service) leads(ctx context.Context, log broker.Log) bool {
	_, err := withoutWaiting(ctx, s, func(ctx context.Context) (segment.Seq, error) {
		first, _, err := log.Span(ctx)
		return first, err
	})
	return err == nil || s.hasOutages() && chainread.IsOutage(err) && !chainread.LogStopped(err)
}

// LeaderOf returns the listener of a chain's owner, or ErrNoLeader.
func (s *Service) LeaderOf(ctx context.Context, c segment.Chain) (topic.Endpoint, error) {
	self := s.options().self
	if log := s.broker.LogOf(c); self.Host != "" && log.Exists() && s.leads(ctx, log) {
		return self, nil
	}
	if at, ok := s.otherLeaders(ctx)[c]; ok && at.ID != NoLeader && at.ID != self.ID {
		return at, nil
	}
	return topic.Endpoint{ID: NoLeader}, fmt.Errorf("%w: shard %d; retry, or see strandline status", ErrNoLeader, c.Shard)
}

// LeaderOrSelf is LeaderOf, but returns this writer's listener while the chain has no leader.
func (s *Service) LeaderOrSelf(ctx context.Context, c segment.Chain) (topic.Endpoint, error) {
	at, err := s.LeaderOf(ctx, c)
	if self := s.options().self; err != nil && self.ID != NoLeader {
		return self, nil
	}
	return at, err
}
