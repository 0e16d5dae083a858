package relay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// directReason is why a Produce request or Fetch response does not go through the bucket.
type directReason int

const (
	notDirect directReason = iota
	directLowTraffic
	directBlocked
	directSmall
	directLarge
	directNoMemory
	directNotAllowed
	directDeclined
	directSlow
	directUploadFailed
	directDebt
)

func (r directReason) explain() (reason, next string) {
	text := [...][2]string{
		directBlocked:      {"the producer waits for responses before it sends more", "set its linger.ms to 100, raise its batch.size, and allow five requests in flight; an idempotent librdkafka producer with many partitions may still wait"},
		directSmall:        {"its messages are under 1 KiB", "raise its linger.ms or fetch.min.bytes"},
		directLarge:        {"its messages are over 16 MiB", "lower its max.request.size"},
		directNoMemory:     {"the writer has no memory for relaying", "raise --memory-limit"},
		directNotAllowed:   {"the other writer does not relay through the bucket", "set --kafka-relay-window on every writer"},
		directDeclined:     {"the other writer cannot download relay objects", "check the writers' logs for bucket errors, or raise --memory-limit"},
		directSlow:         {"its messages are sent faster than they are read", "check the load of the client and of the shard's owner"},
		directUploadFailed: {"uploads fail or take over a second", "check the bucket and its permissions for relay/"},
		directDebt:         {"failed and repeated requests cost more than relaying saved", "check the bucket, and look for clients that stall or keep reconnecting"},
	}[r]
	return text[0], text[1]
}

const (
	// A client is listed once it has crossed zones for crossingPeriod, at minCrossingRate bytes per second.
	crossingPeriod  = 10 * time.Second
	minCrossingRate = 10_000
	// crossingStep is how many bytes a connection collects before it updates the shared table.
	crossingStep                 = 32 << 10
	maxTracked, maxListedClients = 128, 10
)

// crossingMeter counts what one connection sends directly.
type crossingMeter struct {
	table *crossingTable

	mu     sync.Mutex
	client string
	bytes  int
}

// name keeps the connection's first client ID.
func (m *crossingMeter) name(clientID, host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.client == "" {
		m.client = fmt.Sprintf("%.100q at %s", clientID, host)
	}
}

func (m *crossingMeter) count(reason directReason, bytes int) {
	if reason == notDirect || reason == directLowTraffic {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes += bytes
	if m.bytes >= crossingStep {
		m.table.add(crossingKey{m.client, reason}, m.bytes)
		m.bytes = 0
	}
}

type crossingKey struct {
	client string
	reason directReason
}

type crossingRow struct {
	movingSum
	since time.Time
}

// crossingTable tracks the clients that cross zones most.
type crossingTable struct {
	mu   sync.Mutex
	rows map[crossingKey]crossingRow
}

func (t *crossingTable) add(key crossingKey, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	row, known := t.rows[key]
	if !known && len(t.rows) >= maxTracked {
		delete(t.rows, slices.MinFunc(slices.Collect(maps.Keys(t.rows)), func(a, b crossingKey) int {
			return cmp.Compare(t.rows[a].value(now, crossingPeriod), t.rows[b].value(now, crossingPeriod))
		}))
	}
	if now.Sub(row.at) > crossingPeriod {
		row.since = now
	}
	row.add(now, crossingPeriod, bytes)
	t.rows[key] = row
}

// list returns nothing unless relaying would pay with all of the clients' traffic.
func (t *crossingTable) list(wouldPay func(bytesPerSecond int64) bool) (clients []CrossingClient) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	total := int64(0)
	for key, row := range t.rows {
		rate := int64(row.value(now, crossingPeriod) / crossingPeriod.Seconds())
		lasting := row.at.Sub(row.since) >= crossingPeriod && now.Sub(row.at) <= crossingPeriod
		total += rate
		if lasting && rate >= minCrossingRate {
			reason, next := key.reason.explain()
			clients = append(clients, CrossingClient{Client: key.client, Reason: reason, Next: next, BytesPerSecond: rate})
		}
	}
	if len(clients) == 0 || !wouldPay(total) {
		return nil
	}
	slices.SortFunc(clients, func(a, b CrossingClient) int { return cmp.Compare(b.BytesPerSecond, a.BytesPerSecond) })
	return clients[:min(len(clients), maxListedClients)]
}
