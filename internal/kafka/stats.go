package kafka

import (
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// closeReason is why the listener closed a connection. It is a metric label.
type closeReason string

const (
	closedLimit     closeReason = "limit"
	closedIdle      closeReason = "idle"
	closedSlow      closeReason = "slow"
	closedMalformed closeReason = "malformed"
	closedAuth      closeReason = "authentication"
	closedStale     closeReason = "stale"
	closedProduce   closeReason = "produce-failed"
	closedIsolated  closeReason = "isolated"
	closedInternal  closeReason = "internal"
)

// Stats are the listener's counters.
type Stats struct {
	Connections  int64
	PendingBytes int64 // held by Produce requests
	Produced     int64 // records
	Fetched      int64
	Requests     map[string]int64 // by name
	Closed       map[string]int64 // by reason
	Errors       map[PartitionError]int64
	Fenced       map[txn.Cause]int64 // transactional producers
	FailedLogins map[FailedLogin]int64
}

// FailedLogin is a kind of failure. Its fields are metric labels, so neither is a client's text.
type FailedLogin struct {
	Mechanism login.Mechanism
	Reason    string
}

const (
	unsupportedMechanism login.Mechanism = "unsupported"

	loginRefused     = "refused"
	loginUnavailable = "unavailable"
)

// PartitionError is an error code that a request returned for a partition.
type PartitionError struct {
	Request string
	Code    int16
}

type stats struct {
	connections, produced, fetched atomic.Int64

	requests, closed counts[string]
	errors           counts[PartitionError]
	failedLogins     counts[FailedLogin]
}

func (s *stats) countFailedLogin(m login.Mechanism, err error) {
	reason := loginRefused
	if errors.Is(err, login.ErrUnavailable) {
		reason = loginUnavailable
	}
	s.failedLogins.add(FailedLogin{m, reason})
}

// countProduced counts a batch that timed out, because the retry that finds it stored is not counted.
func (s *Server) countProduced(topicName string, p *producedPartition) {
	mayBeStored := p.err == nil || errors.Is(p.err, topic.ErrUncertain)
	if mayBeStored && !p.pending.Repeated() {
		s.stack.Topics.CountTraffic(topicName, topics.Traffic{RecordsIn: int64(p.records), BytesIn: int64(p.bytes)})
	}
}

func (s *Server) countFetched(key topics.FetchKey, records, bytes int) {
	if records == 0 {
		return
	}
	if key.Topic == "" {
		key.Topic, _ = s.stack.Topics.LastDirectory().Name(key.ID) // a topic that was just deleted counts among the others
	}
	s.stats.fetched.Add(int64(records))
	s.stack.Topics.CountTraffic(key.Topic, topics.Traffic{RecordsOut: int64(records), BytesOut: int64(bytes)})
}

type counts[K comparable] struct {
	mu sync.Mutex
	by map[K]int64
}

func (c *counts[K]) add(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[K]int64{}
	}
	c.by[key]++
}

func (c *counts[K]) snapshot() map[K]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.by)
}

// Stats returns a snapshot.
func (s *Server) Stats() Stats {
	st := &s.stats
	return Stats{
		Connections: st.connections.Load(), Produced: st.produced.Load(), Fetched: st.fetched.Load(),
		PendingBytes: s.memory.produce.used.Load() + s.memory.records.used.Load(),
		Requests:     st.requests.snapshot(), Closed: st.closed.snapshot(), Errors: st.errors.snapshot(),
		Fenced: s.stack.Transactions.Fenced(), FailedLogins: st.failedLogins.snapshot(),
	}
}
