package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/health"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// A writer with a listener stores its address under each shard that it owns, with the term. The
// record counts only while that term has the lease, so it needs no heartbeat and no cleanup.

const leaderPrefix = statetable.Kafka + "leaders/"

// NoLeader is the broker ID of a partition that no listener serves.
const NoLeader int32 = -1

// Endpoint is a writer's Kafka listener.
type Endpoint struct {
	ID   int32
	Host string
	Port int32
}

// endpointAt derives the broker ID from the address, so it survives restarts and rebuilds. IDs stay
// below 2^24: librdkafka reads the cluster ID up to a zero byte, which the controller's ID must supply.
func endpointAt(address string) (Endpoint, error) {
	host, portText, err := net.SplitHostPort(address)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil || host == "" || port == 0 {
		return Endpoint{}, fmt.Errorf("%w: Kafka address %q: use HOST:PORT", ErrInvalid, address)
	}
	return Endpoint{ID: int32(xxhash.Sum64String(address) >> 40), Host: host, Port: int32(port)}, nil
}

type leaderRecord struct {
	Epoch   segment.Epoch `json:"epoch"`
	Term    segment.Term  `json:"term"`
	Address string        `json:"address"`
}

func leaderKey(shard segment.Shard) string { return fmt.Sprintf("%s%d", leaderPrefix, shard) }

// announceLeader stores this writer's address for a log, unless a successor has stored its own.
func (b *Broker) announceLeader(ctx context.Context, log localLog) error {
	address := b.topics.options().Advertise
	if address == "" {
		return errNotYet
	}
	key := leaderKey(log.chain.Shard)
	stored, err := b.state().GetState(ctx, key)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	var was leaderRecord
	if json.Unmarshal(stored.Value, &was) == nil && cmp.Or(cmp.Compare(was.Epoch, log.chain.Epoch), cmp.Compare(was.Term, log.term)) > 0 {
		return nil
	}
	value, _ := json.Marshal(leaderRecord{log.chain.Epoch, log.term, address}) // no field can fail to encode
	_, err = b.state().UpdateState(ctx, catalog.StateChange{Key: key, Value: value, Expect: stored.Version})
	return err
}

// leaderTable caches the listeners of other writers.
type leaderTable struct{ last atomic.Pointer[leaders] }

type leaders struct {
	byChain map[segment.Chain]Endpoint
	read    time.Time
}

// leadersAge bounds the queries of clients that all refresh their metadata after a failover.
const leadersAge = 250 * time.Millisecond

func (b *Broker) readLeaders(ctx context.Context) (map[segment.Chain]Endpoint, error) {
	rows, err := b.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	now, err := b.catalog.Now(ctx)
	if err != nil {
		return nil, err
	}
	announced, err := readAnnouncements(ctx, b.state())
	if err != nil {
		return nil, err
	}
	byChain := map[segment.Chain]Endpoint{}
	for i := range rows {
		row := &rows[i]
		if at, ok := announced.listener(row.Chain, row.Term); ok && !row.Closed && now.Before(row.LeaseEnd) {
			byChain[row.Chain] = at
		}
	}
	return byChain, nil
}

// announcements are the leader records by key.
type announcements map[string]leaderRecord

func readAnnouncements(ctx context.Context, state catalog.StateStore) (announcements, error) {
	records, err := catalog.AllState(ctx, state, leaderPrefix)
	announced := announcements{}
	for _, stored := range records {
		var rec leaderRecord
		if json.Unmarshal(stored.Value, &rec) == nil {
			announced[stored.Key] = rec
		}
	}
	return announced, err
}

// listener returns what the owner of a chain has announced in a term.
func (a announcements) listener(c segment.Chain, term segment.Term) (Endpoint, bool) {
	rec := a[leaderKey(c.Shard)]
	at, err := endpointAt(rec.Address)
	return at, err == nil && rec.Epoch == c.Epoch && rec.Term == term
}

// addTo finds the writers that have no listener although another has one, and the broker IDs of
// the others. A writer that has announced any shard is about to announce the others.
func (a announcements) addTo(st *health.Status) {
	shards, listening := map[string][]segment.Shard{}, map[string]bool{}
	st.KafkaBrokers = map[int32][]string{}
	for i := range st.Chains {
		c := &st.Chains[i]
		if c.Closed || !st.Time.Before(c.LeaseEnd) {
			continue
		}
		shards[c.Address] = append(shards[c.Address], c.Shard)
		if at, ok := a.listener(segment.Chain{Epoch: c.Epoch, Shard: c.Shard}, c.Term); ok && !listening[c.Address] {
			listening[c.Address], st.KafkaBrokers[at.ID] = true, append(st.KafkaBrokers[at.ID], c.Address)
		}
	}
	maps.DeleteFunc(shards, func(address string, _ []segment.Shard) bool { return len(listening) == 0 || listening[address] })
	st.WithoutKafka = shards
}

// otherLeaders keeps the last known leaders while the catalog is unreachable.
func (b *Broker) otherLeaders(ctx context.Context) map[segment.Chain]Endpoint {
	cached := cmp.Or(b.topics.leaders.last.Load(), &leaders{})
	if time.Since(cached.read) < leadersAge {
		return cached.byChain
	}
	lookup, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	byChain, err := b.readLeaders(lookup)
	if err != nil {
		byChain = cached.byChain
	}
	if ctx.Err() == nil {
		b.topics.leaders.last.Store(&leaders{byChain, time.Now()})
	}
	return byChain
}

// LeaderOf returns the listener of a chain's owner, or ErrNoLeader.
func (b *Broker) LeaderOf(ctx context.Context, c segment.Chain) (Endpoint, error) {
	self := b.topics.options().self
	if log := b.logOf(c); self.Host != "" && log.exists() {
		if _, _, err := log.span(ctx); err == nil {
			return self, nil
		}
	}
	if at, ok := b.otherLeaders(ctx)[c]; ok && at.ID != self.ID {
		return at, nil
	}
	return Endpoint{ID: NoLeader}, fmt.Errorf("%w: shard %d; retry, or see strandline status", ErrNoLeader, c.Shard)
}

// MetadataQuery selects topics.
type MetadataQuery struct {
	All    bool // every topic that the caller may use
	Topics []string
	Create bool // create missing topics, if the caller may
}

// Metadata lists brokers and topics. Brokers has this writer, which is the controller, and every leader.
type Metadata struct {
	Brokers    []Endpoint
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
	prefix, err := s.topicPrefix(ctx)
	if err != nil {
		return out, err
	}
	self := s.topics.options().self
	brokers, byShard := map[int32]Endpoint{self.ID: self}, make([]int32, s.Shards())
	for shard := range byShard {
		at, err := s.LeaderOf(ctx, segment.Chain{Epoch: s.number, Shard: segment.Shard(shard)})
		if byShard[shard] = at.ID; err == nil {
			brokers[at.ID] = at
		}
	}
	out.Controller = self.ID
	out.Brokers = slices.SortedFunc(maps.Values(brokers), func(a, b Endpoint) int { return cmp.Compare(a.ID, b.ID) })
	var all map[string]topicRecord
	if q.All {
		if all, err = s.listTopics(ctx); err != nil {
			return out, err
		}
		q.Topics = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !s.seesTopic(r, name) || all[name].Deleting })
	}
	for _, name := range q.Topics {
		t, rec := TopicLeaders{Name: name}, all[name]
		if !s.seesTopic(r, name) {
			t.Err = s.checkStream(r, scope, prefix.Streams(name))
		} else if !q.All {
			rec, t.Err = s.findTopic(ctx, prefix, name, q.Create)
		}
		for i := int32(0); t.Err == nil && i < rec.Partitions; i++ {
			t.Leaders = append(t.Leaders, byShard[s.ChainOf(prefix.Stream(name, i)).Shard])
		}
		out.Topics = append(out.Topics, t)
	}
	return out, nil
}

// findTopic returns a live topic. During a catalog outage it uses the cached one.
func (s *Session) findTopic(ctx context.Context, prefix topic.Prefix, name string, create bool) (topicRecord, error) {
	if err := prefix.CheckName(name); err != nil {
		return topicRecord{}, err
	}
	rec, err := s.loadTopic(ctx, name)
	if cached := s.topics.cached(name); isOutage(err) && cached.exists() {
		rec, err = cached, nil
	}
	if err == nil && create && !rec.exists() {
		// A consumer without the right to create the topic waits for it, as if it had not asked.
		if _, err = s.CreateTopic(ctx, NewTopic{Name: name, Partitions: -1}); err == nil || isAny(err, ErrTopicExists, ErrTopicDeleting, access.ErrForbidden) {
			rec, err = s.loadTopic(ctx, name)
		}
	}
	return rec, cmp.Or(err, rec.checkLive(name))
}
