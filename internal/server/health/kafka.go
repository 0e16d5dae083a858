package health

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// namedTopics limits the topics in a status.
const namedTopics = 10

// Kafka is where clients connect, and a summary of the topics.
type Kafka struct {
	// Addresses and External are advertised by the writers that have a lease or were queried. Both are sorted.
	Addresses      []string `json:"addresses"`
	External       []string `json:"external,omitempty"`
	Prefix         string   `json:"prefix"`
	TopicCount     int      `json:"topic_count"`
	PartitionCount int      `json:"partition_count"`
	// Topics are the first names in order. Like the counts, they omit topics that are being deleted.
	Topics []string `json:"topics"`
}

// AddListener records a writer's addresses.
func (k *Kafka) AddListener(at topic.Endpoint) {
	k.addAddresses(net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))), at.External)
}

func (k *Kafka) addAddresses(address, external string) {
	k.Addresses = withAddress(k.Addresses, address)
	k.External = withAddress(k.External, external)
}

// EntryAddresses returns the distinct addresses of the entries that were queried.
func (st *Status) EntryAddresses() (addresses []string) {
	for _, e := range st.KafkaEntries {
		addresses = withAddress(addresses, e.Address)
	}
	return addresses
}

func withAddress(addresses []string, address string) []string {
	if i, found := slices.BinarySearch(addresses, address); !found && address != "" {
		return slices.Insert(addresses, i, address)
	}
	return addresses
}

// TopicSummary lists the topics only after one has changed. It is safe for concurrent use.
type TopicSummary struct{ last atomic.Pointer[summarised] }

type summarised struct {
	Kafka
	changed string // the value of topic.ChangedKey before the listing
}

// Read returns a summary without addresses, or nil if no writer has ever had a Kafka listener.
func (s *TopicSummary) Read(ctx context.Context, state catalog.StateStore) (*Kafka, error) {
	found, err := statetable.GetStates(ctx, state, []string{topic.PrefixKey, topic.ChangedKey})
	prefix, changed := string(found[topic.PrefixKey].Value), string(found[topic.ChangedKey].Value)
	if err != nil || prefix == "" {
		return nil, err
	}
	if last := s.last.Load(); last != nil && last.changed == changed {
		return new(last.Kafka), nil
	}
	records, err := catalog.AllState(ctx, state, topic.TopicKeys)
	if err != nil {
		return nil, err
	}
	k := Kafka{Prefix: prefix, Addresses: []string{}, Topics: []string{}}
	for _, r := range records {
		k.addTopic(r)
	}
	s.last.Store(&summarised{k, changed})
	return &k, nil
}

func (k *Kafka) addTopic(r catalog.StateRecord) {
	var rec struct {
		Partitions int  `json:"partitions"`
		Deleting   bool `json:"deleting"`
	}
	_ = json.Unmarshal(r.Value, &rec) // an unreadable topic still exists, and must not break the status
	if rec.Deleting {
		return
	}
	k.TopicCount++
	k.PartitionCount += rec.Partitions
	if len(k.Topics) < namedTopics {
		k.Topics = append(k.Topics, strings.TrimPrefix(r.Key, topic.TopicKeys))
	}
}
