package topics

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// MetadataQuery selects topics.
type MetadataQuery struct {
	All    bool // every topic that the caller may use
	Topics []string
	IDs    []UUID
	Create bool // create the missing ones of Topics, if the caller may
	// Connected is when the client connected, if known. See handoverWait.
	Connected time.Time
	// ForConfigs lists the resources that have configs, for which a principal needs a right on the cluster.
	ForConfigs bool
	// WithShards sets TopicLeaders.Shards.
	WithShards bool
}

func (q MetadataQuery) need() broker.Need {
	if q.ForConfigs {
		return toListConfigs
	}
	return toDescribe
}

// handoverWait is how long after connecting a client waits for partitions that have no leader.
// A handover takes a second or two, and a new librdkafka client fails its offset queries if it sees
// one. Older connections do not wait, because that would hold up their other partitions.
const handoverWait = 4 * time.Second

// Metadata lists brokers and topics. Brokers has this writer, which is the controller, and every leader.
type Metadata struct {
	Brokers    []topic.Endpoint
	Controller int32
	Topics     []TopicLeaders // in the query's order
	// Owners has each shard's leader. A shard without one has NoLeader and its last leader's rack,
	// because consumers rebalance whenever a rack changes.
	Owners []topic.Endpoint
}

// TopicLeaders has a broker ID, or NoLeader, for each partition of a topic. After an error it has
// only the name or the ID that was asked for.
type TopicLeaders struct {
	Name    string
	ID      UUID
	Leaders []int32
	Shards  []segment.Shard // by partition; see MetadataQuery.WithShards
	Factors Factors
	Err     error
}

// Metadata needs any scope. It shows every earlier change, except during a catalog outage.
func (s *Session) Metadata(ctx context.Context, q MetadataQuery) (Metadata, error) {
	// Each attempt has a new session, because after a reshard only the new epoch gets leaders.
	for attempt := s; ; attempt = s.For(s.caller.Renew()) {
		m, err := attempt.currentMetadata(ctx, q)
		if err != nil {
			return m, err
		}
		mayWait := time.Since(q.Connected) < handoverWait
		if !mayWait || !slices.ContainsFunc(m.Topics, TopicLeaders.lacksLeader) {
			return m, nil
		}
		if err := wakeup.Sleep(ctx, leadersAge); err != nil {
			return m, err
		}
	}
}

func (t TopicLeaders) lacksLeader() bool { return slices.Contains(t.Leaders, NoLeader) }

func (t *TopicLeaders) addPartition(shard segment.Shard, owners []topic.Endpoint, q MetadataQuery) {
	t.Leaders = append(t.Leaders, owners[shard].ID)
	if q.WithShards {
		t.Shards = append(t.Shards, shard)
	}
}

func (s *Session) currentMetadata(ctx context.Context, q MetadataQuery) (out Metadata, _ error) {
	grant, err := s.caller.Grant(q.need())
	if err != nil {
		return out, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return out, err
	}
	out = s.brokers(ctx)
	d, outage := s.directoryFor(ctx, q)
	if q.All && d.ByName == nil {
		return out, outage
	} else if q.All {
		q.Topics = slices.DeleteFunc(slices.Sorted(maps.Keys(d.ByName)), func(name string) bool { return !s.VisibleTo(grant, name) || d.ByName[name].Deleting })
	}
	var created map[string]Result
	if q.Create && outage == nil && !s.options().NoAutoCreate {
		created = s.createOnFirstUse(ctx, prefix, slices.DeleteFunc(slices.Clone(q.Topics), func(name string) bool {
			return d.ByName[name].exists() || !s.VisibleTo(grant, name)
		}))
	}
	describe := func(name string) TopicLeaders {
		if err := grant.Check(broker.OnAnyPartition(prefix, name)); err != nil {
			return TopicLeaders{Name: name, Err: err}
		}
		if err := created[name].Err; broker.IsDenied(err) {
			return TopicLeaders{Name: name, Err: err}
		}
		rec, err := d.ByName[name], prefix.CheckName(name)
		if err == nil && !rec.exists() {
			rec, err = created[name].rec, cmp.Or(outage, created[name].Err)
		}
		if err = cmp.Or(err, rec.checkLive(name)); err != nil {
			return TopicLeaders{Name: name, Err: err}
		}
		t := TopicLeaders{Name: name, ID: rec.UUID(), Factors: rec.Factors}
		for i := range rec.Partitions {
			t.addPartition(s.caller.ChainOf(prefix.Stream(name, i)).Shard, out.Owners, q)
		}
		return t
	}
	for _, name := range q.Topics {
		out.Topics = append(out.Topics, describe(name))
	}
	for _, id := range q.IDs {
		name, err := d.Name(id)
		t := TopicLeaders{Err: cmp.Or(outage, err)}
		if err == nil {
			t = describe(name)
		}
		if t.Err != nil {
			t.Name, t.ID = "", id
		}
		out.Topics = append(out.Topics, t)
	}
	return out, nil
}

func (s *Session) brokers(ctx context.Context) Metadata {
	self := s.options().self
	brokers, owners := map[int32]topic.Endpoint{self.ID: self}, make([]topic.Endpoint, s.caller.Shards())
	for shard := range owners {
		chain := segment.Chain{Epoch: s.caller.Epoch(), Shard: segment.Shard(shard)}
		at, err := s.LeaderOf(ctx, chain)
		if err == nil {
			brokers[at.ID] = at
		} else {
			at.Rack = s.otherLeaders(ctx)[chain].Rack
		}
		owners[shard] = at
	}
	sorted := slices.SortedFunc(maps.Values(brokers), func(a, b topic.Endpoint) int { return cmp.Compare(a.ID, b.ID) })
	return Metadata{Brokers: sorted, Controller: self.ID, Owners: owners}
}

// directoryFor lists at least the topics of a query. With an error it returns the last listing, and
// after an outage it does not wait for the catalog again at once.
func (s *Service) directoryFor(ctx context.Context, q MetadataQuery) (d *Directory, err error) {
	last, patience := s.LastDirectory(), catalogPatience
	known := last.ByName != nil && len(q.IDs) == 0 && !slices.ContainsFunc(q.Topics, func(name string) bool { return !last.ByName[name].exists() })
	if known && (!q.All && len(q.Topics) == 0 || !s.outage.olderThan(lookupTime)) {
		return last, nil
	} else if known {
		patience = lookupTime
	}
	lookup, cancel := context.WithTimeout(ctx, s.broker.Delays().ForCatalog(patience))
	defer cancel()
	lookup, stop := s.unlessOutage(lookup)
	defer stop()
	if q.All || len(q.Topics) != 1 || len(q.IDs) > 0 || s.broker.PrefixCache().Get().CheckName(q.Topics[0]) != nil {
		d, err = s.Directory(lookup)
	} else { // a client that creates topics one by one must not list them all each time
		d = &Directory{ByName: map[string]Definition{}}
		d.ByName[q.Topics[0]], err = s.Definition(lookup, q.Topics[0])
	}
	switch {
	case err == nil:
		return d, nil
	case errors.Is(ctx.Err(), context.Canceled): // the catalog is not at fault
		return last, err
	case chainread.IsOutage(err) || lookup.Err() != nil:
		// This includes the request's own deadline. librdkafka reports a topic with an error as unknown.
		s.outage.set()
		return last, err
	}
	return &Directory{}, err
}

// createOnFirstUse returns no topic to a token that may not create it, as if it had not asked.
// A principal is refused, as in Kafka.
func (s *Session) createOnFirstUse(ctx context.Context, prefix topic.Prefix, missing []string) map[string]Result {
	slices.Sort(missing)
	var wanted []NewTopic
	var names []string
	out := map[string]Result{}
	for _, name := range slices.Compact(missing) {
		if err := s.denyCreation(ctx, name); err != nil {
			out[name] = Result{Err: err}
		} else if prefix.CheckName(name) == nil && !reserved(name) {
			wanted, names = append(wanted, NewTopic{Name: name, Partitions: -1}), append(names, name)
		}
	}
	if len(wanted) == 0 {
		return out
	}
	ctx, cancel := s.unlessOutage(ctx)
	defer cancel()
	results := s.CreateTopics(ctx, wanted)
	defined, err := s.DefinitionsOf(ctx, names)
	for i, name := range names {
		if chainread.IsAny(results[i].Err, ErrTopicExists, ErrTopicDeleting, access.ErrForbidden) {
			results[i].Err = nil
		}
		out[name] = Result{rec: defined[name], Err: cmp.Or(results[i].Err, err)}
	}
	return out
}
