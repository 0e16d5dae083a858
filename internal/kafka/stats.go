package kafka

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// closeReason is why the listener closed a connection. It is a metric label.
type closeReason string

const (
	closedLimit     closeReason = "limit"
	closedIdle      closeReason = "idle"
	closedSlow      closeReason = "slow"
	closedMalformed closeReason = "malformed"
	closedAuth      closeReason = "authentication"
	closedProduce   closeReason = "produce-failed"
	closedInternal  closeReason = "internal"
)

// Stats are the listener's counters.
type Stats struct {
	Connections  int64
	PendingBytes int64 // held by Produce requests
	Produced     int64 // records
	Fetched      int64
	Evictions    int64            // from the shards' producer tables
	Requests     map[string]int64 // by name
	Closed       map[string]int64 // by reason
	Errors       map[PartitionError]int64
}

// PartitionError is an error code that a request returned for a partition.
type PartitionError struct {
	Request string
	Code    int16
}

type stats struct {
	connections, produced, fetched atomic.Int64

	mu               sync.Mutex
	requests, closed map[string]int64
	errors           map[PartitionError]int64
}

func increment[K comparable](mu *sync.Mutex, counts *map[K]int64, key K) {
	mu.Lock()
	defer mu.Unlock()
	if *counts == nil {
		*counts = map[K]int64{}
	}
	(*counts)[key]++
}

func (s *stats) countRequest(key kmsg.Key) { increment(&s.mu, &s.requests, key.Name()) }
func (s *stats) countClose(r closeReason)  { increment(&s.mu, &s.closed, string(r)) }

func (s *stats) countError(key kmsg.Key, code int16) {
	increment(&s.mu, &s.errors, PartitionError{key.Name(), code})
}

// Stats returns a snapshot.
func (s *Server) Stats() Stats {
	st := &s.stats
	st.mu.Lock()
	defer st.mu.Unlock()
	return Stats{
		Connections: st.connections.Load(), Produced: st.produced.Load(), Fetched: st.fetched.Load(),
		Evictions:    s.broker.ProducerEvictions(),
		PendingBytes: s.memory.produce.used.Load() + s.memory.records.used.Load(),
		Requests:     maps.Clone(st.requests), Closed: maps.Clone(st.closed), Errors: maps.Clone(st.errors),
	}
}
