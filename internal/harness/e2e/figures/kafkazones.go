//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

const relayWindow = 100 * time.Millisecond

func entryWorkloads() []workload {
	hopSetups := []setup{mirroredS3, plainS3}
	zones := func(name string, partitions, lingerMillis int, run func(context.Context, *trial) error) workload {
		return workload{name: name, partitions: partitions, setups: []setup{plainS3, relayedS3}, writers: 3, entry: countedEntry, lingerMillis: lingerMillis, run: run}
	}
	longWindow := zones("zones-window150", 48, 100, fastZones)
	longWindow.window = 150 * time.Millisecond
	return []workload{
		{name: "hop-plain", partitions: 1, setups: hopSetups, writers: 2, entry: plainEntry, run: hopLoad},
		{name: "hop-tls", partitions: 1, setups: hopSetups, writers: 2, entry: tlsEntry, run: hopLoad},
		zones("zones-48", 48, 100, fastZones),
		zones("zones-1200", 1200, 100, fastZones),
		zones("zones-linger20", 48, 20, fastZones),
		longWindow,
		zones("zones-low", 48, 100, slowZones(1000)),
		zones("zones-even", 48, 100, slowZones(7000)), // where relaying begins to pay
		zones("zones-clients", 48, 100, clientsBesideLoad),
	}
}

// reportChange also reports what the relay window adds to a figure.
func (t *trial) reportChange(name string, value, mostAdded float64) {
	t.report(figure{name: name}, value)
	if without := t.samples[series{t.workload.group() + ": " + name, plainS3}]; t.setup == relayedS3 && without != nil {
		t.report(figure{name: name + ", added", ceiling: mostAdded}, value-median(without))
	}
}

func fastZones(ctx context.Context, t *trial) error {
	// The writers exchange shards once, a minute after the topic is created. The game day measures such moves.
	const settling, length = 66 * time.Second, 90 * time.Second
	child.Pause(ctx, settling)
	u, err := t.measureZones(ctx, cmp.Or(t.rate, billedRate/zoneRecordBytes), t.lasting(length), 5)
	if err != nil {
		return err
	}
	projected := u.at(billedRate)
	t.report(figure{name: "at 50 MB/s, $/month", ceiling: 1900, only: relayedS3}, projected.bill())
	t.report(figure{name: "at 50 MB/s, bytes across zones, %", ceiling: 2, only: relayedS3}, projected.percent(crossedBytes))
	return nil
}

func slowZones(rate int) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		_, err := t.measureZones(ctx, rate, t.lasting(time.Minute)/2, 0)
		return err
	}
}

func (t *trial) measureZones(ctx context.Context, rate int, length time.Duration, mostCrossing float64) (u zoneUsage, _ error) {
	millis, err := t.underZoneLoad(ctx, rate, func(ctx context.Context, l *zoneLoad) (err error) {
		u, err = l.usageDuring(ctx, func() error {
			child.Pause(ctx, length)
			return ctx.Err()
		})
		return err
	})
	if err != nil || len(millis) == 0 {
		return u, cmp.Or(err, errors.New("the producers never got past the warm-up; lower -rate"))
	}
	const heldShare = 0.95
	t.report(figure{name: "received, MB/s", floor: heldShare * float64(rate*zoneRecordBytes) / 1e6}, u[receivedBytes]/1e6)
	t.report(figure{name: "send to receive, p50, ms"}, median(millis))
	t.report(figure{name: "send to receive, p99, ms", ceiling: 1200, only: relayedS3}, p99(millis))
	t.report(figure{name: "all servers, cores"}, u[serverCPU])
	t.report(figure{name: "bytes across zones, counted, %", ceiling: mostCrossing, only: relayedS3}, u.percent(crossedBytes))
	t.report(figure{name: "bytes across zones, by the metrics, %"}, u.percent(reportedCrossedBytes))
	t.report(figure{name: "bytes through the bucket, by the metrics, %"}, u.percent(reportedBucketBytes))
	t.report(figure{name: "slot PUTs per second"}, u[slotPuts])
	t.report(figure{name: "relay PUTs per second"}, u[relayPuts])
	t.report(figure{name: "relay GETs per second"}, u[relayGets])
	t.report(figure{name: "requests, all counted, $/month"}, requestBill(u[allWrites], u[allReads]))
	t.report(figure{name: "requests, as billed, $/month"}, u.storingBill()+requestBill(u[relayPuts], u[relayGets]))
	nominal := u.at(float64(rate * zoneRecordBytes)) // so that both setups are billed for the same bytes
	t.reportChange("crossing and relay requests, $/month", nominal.transferBill(), 0)
	t.reportChange("bill at this rate, $/month", nominal.bill(), 0)
	return u, nil
}
