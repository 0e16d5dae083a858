//go:build unix

package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

// These follow the monthly bill in docs/reference/performance.md. Prices are in dollars.
const (
	billedRate                  = 50e6 // bytes per second
	monthSeconds, storedSeconds = 30 * 86400, 7 * 86400
	writePrice, readPrice       = 5 / 1e6, 0.4 / 1e6
	crossingPrice, storagePrice = 0.02 / 1e9, health.GiBMonthPrice / (1 << 30)
	databasePrice               = 300
	compactionWritesPerByte     = 32.0 / (256 << 20)
)

type zoneCounter int

const (
	receivedBytes zoneCounter = iota // keys and values, each of which was also sent
	crossedBytes                     // all TCP payload between writers
	reportedCrossedBytes
	reportedBucketBytes
	slotPuts
	relayPuts
	relayGets
	allWrites
	allReads
	serverCPU
	zoneCounters
)

// zoneUsage has each counter's increase per second.
type zoneUsage [zoneCounters]float64

func (d *deployment) countRequests(method, prefix string) *atomic.Int64 {
	var n atomic.Int64
	d.proxy.Add(&faultproxy.Rule{
		Method: method,
		Key:    func(key string) bool { return strings.HasPrefix(key, prefix) },
		When:   func(int) bool { n.Add(1); return false },
	})
	return &n
}

func (l *zoneLoad) usageDuring(ctx context.Context, work func() error) (u zoneUsage, _ error) {
	requests := map[zoneCounter]*atomic.Int64{
		slotPuts:  l.site.countRequests(http.MethodPut, segment.SegPrefix),
		relayPuts: l.site.countRequests(http.MethodPut, relayobject.Prefix),
		relayGets: l.site.countRequests(http.MethodGet, relayobject.Prefix),
	}
	start := time.Now()
	before, err := l.totals(ctx, requests)
	if err := errors.Join(err, work()); err != nil {
		return u, err
	}
	seconds := time.Since(start).Seconds()
	after, err := l.totals(ctx, requests)
	for c := range u {
		u[c] = (after[c] - before[c]) / seconds
	}
	return u, err
}

func (l *zoneLoad) totals(ctx context.Context, requests map[zoneCounter]*atomic.Int64) (sum [zoneCounters]float64, err error) {
	all := l.site.proxy.Traffic()
	sum[allWrites], sum[allReads] = float64(all.Writes+all.Lists), float64(all.Reads)
	sum[receivedBytes] = float64(l.received.Load() * zoneRecordBytes)
	for c, n := range requests {
		sum[c] = float64(n.Load())
	}
	for _, z := range l.zones {
		sum[crossedBytes] += float64(z.peers.Bytes())
	}
	for c, label := range map[zoneCounter]string{reportedCrossedBytes: `"cross-zone"`, reportedBucketBytes: `"bucket"`} {
		for _, z := range l.zones {
			n, failure := l.site.metric(ctx, z.server, "strandline_kafka_entry_bytes_total", label)
			sum[c], err = sum[c]+n, errors.Join(err, failure)
		}
	}
	sum[serverCPU] = cpuSeconds(l.allPIDs())
	return sum, err
}

func (u zoneUsage) percent(c zoneCounter) float64 {
	return 100 * u[c] / (2 * u[receivedBytes])
}

// at scales the bytes to another rate. Up to billedRate no slot or window fills early, so requests follow time.
func (u zoneUsage) at(rate float64) zoneUsage {
	u[crossedBytes] *= rate / u[receivedBytes]
	u[receivedBytes] = rate
	return u
}

func requestBill(writes, reads float64) float64 {
	return (writes*writePrice + reads*readPrice) * monthSeconds
}

// storingBill calculates compaction's requests, because a short run ends before most of them.
func (u zoneUsage) storingBill() float64 {
	return requestBill(u[slotPuts]+u[receivedBytes]*compactionWritesPerByte, u[slotPuts])
}

func (u zoneUsage) transferBill() float64 {
	return requestBill(u[relayPuts], u[relayGets]) + u[crossedBytes]*monthSeconds*crossingPrice
}

func (u zoneUsage) bill() float64 {
	return u.storingBill() + u.transferBill() + u[receivedBytes]*storedSeconds*storagePrice + databasePrice
}
