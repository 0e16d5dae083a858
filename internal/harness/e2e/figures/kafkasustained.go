//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// The targets of the keyed load.
const (
	maxRefs              = 250_000
	maxReplayStatements  = 10 // per 1,000 records
	minReplayRatio       = 0.3
	minWideToNarrowRatio = 0.7
)

const (
	narrowKeyedLoad = "wide-200"
	keyedRate       = 2000 // records per second
)

// sustainedWorkloads take hours together, so they run only on request.
func sustainedWorkloads() []workload {
	keyed := []setup{apacheDefault, plainS3, mirroredS3}
	all := []workload{
		{name: narrowKeyedLoad, partitions: 200, setups: keyed, writers: 1, maxRefs: maxRefs, run: wideLoad},
		{name: "wide-2000", partitions: 2000, setups: keyed, writers: 1, maxRefs: maxRefs, run: wideLoad},
		{name: "busy-10000", partitions: 10_000, setups: []setup{plainS3, mirroredS3}, writers: 1, run: busyLoad},
		{name: "sustained", partitions: 16, setups: []setup{apacheFsync, mirroredS3}, run: sustainedProducer},
		{name: "cluster", partitions: 16, setups: []setup{apacheDefault, apacheFsync, mirroredS3}, writers: 3, run: clusterLoad},
		{name: "import-16", partitions: 16, setups: []setup{plainS3}, writers: 1, run: importLoad},
		{name: "import-2000", partitions: 2000, setups: []setup{plainS3}, writers: 1, run: importLoad},
	}
	all = append(all, entryWorkloads()...)
	for i := range all {
		all[i].long, all[i].sustained = true, true
	}
	return all
}

// lasting returns the duration of a long load.
func (b *kafkaBench) lasting(usual time.Duration) time.Duration {
	return cmp.Or(b.duration, time.Duration(float64(usual)*b.scale))
}

// report notes a figure of the current workload.
func (t *trial) report(f figure, value float64) {
	f.name = t.workload.group() + ": " + f.name
	if t.workload.sustained && t.workload.setups[0] == apacheDefault {
		f.baseline = apacheDefault
	}
	t.note(f, value)
}

// interval returns the ith part of some samples, which has at least one.
func interval(samples []float64, i int) []float64 {
	from := i * len(samples) / intervals
	return samples[from:max((i+1)*len(samples)/intervals, from+1)]
}

// measureKeyed runs the keyed load, and returns the number of records in each partition.
func (t *trial) measureKeyed(ctx context.Context, usualRate int, length time.Duration) ([]int64, error) {
	var r keyedResult
	err := t.watch(ctx, "keyed load", func() (err error) {
		r, err = t.keyedLoad(ctx, cmp.Or(t.rate, usualRate), length)
		return err
	})
	if err != nil {
		return nil, err
	}
	warm := len(r.acked) / intervals // the first part warms Kafka's JVM
	t.report(figure{name: "acknowledgement, p50, ms"}, median(r.acked[warm:]))
	t.report(figure{name: "acknowledgement, p99, ms"}, p99(r.acked[warm:]))
	t.report(figure{name: "send to receive, p50, ms"}, median(r.received[warm:]))
	t.report(figure{name: "send to receive, p99, ms"}, p99(r.received[warm:]))
	for i := range intervals {
		t.report(figure{name: fmt.Sprintf("acknowledgement, part %d of %d, p99, ms", i+1, intervals)}, p99(interval(r.acked, i)))
		t.report(figure{name: fmt.Sprintf("send to receive, part %d of %d, p99, ms", i+1, intervals)}, p99(interval(r.received, i)))
	}
	return r.perPartition, nil
}

// busyLoad sends each partition one record per second.
func busyLoad(ctx context.Context, t *trial) error {
	_, err := t.measureKeyed(ctx, t.partitions, t.lasting(15*time.Minute))
	return err
}

// wideLoad replays a keyed load as it has left the deployment, and again after compaction by a writer
// with an empty disk. Kafka reads its page cache both times.
func wideLoad(ctx context.Context, t *trial) error {
	perPartition, err := t.measureKeyed(ctx, keyedRate, t.lasting(13*time.Minute))
	if err != nil {
		return err
	}
	if err := t.measureReplays(ctx, "replay", perPartition); err != nil {
		return err
	}
	if t.setup.ours() {
		if err := t.restartCold(ctx); err != nil {
			return err
		}
	}
	if err := t.measureReplays(ctx, "compacted replay", perPartition); err != nil {
		return err
	}
	return t.replayBesideProducer(ctx, perPartition)
}

func (t *trial) measureReplays(ctx context.Context, stage string, perPartition []int64) error {
	for _, members := range []int{1, 10} {
		syscall.Sync()
		var records int64
		used, err := t.spend(ctx, func() (err error) {
			records, err = t.replay(ctx, perPartition, members)
			return err
		})
		if err != nil {
			return err
		}
		name, megabytes := fmt.Sprintf("%s by %d, ", stage, members), float64(records)*keyedValueBytes/1e6
		rate, ratios := megabytes/used.seconds, targets{plainS3: atLeast(minReplayRatio), mirroredS3: atLeast(minReplayRatio)}
		narrow := t.samples[series{narrowKeyedLoad + ": " + name + "MB/s", t.setup}]
		t.report(figure{name: name + "MB/s", ratios: ratios}, rate)
		if narrow != nil {
			t.report(figure{name: name + "rate / that of " + narrowKeyedLoad, floor: minWideToNarrowRatio}, rate/median(narrow))
		}
		t.report(figure{name: name + "CPU s/GB"}, used.cpu/megabytes*1000)
		if t.setup.ours() {
			t.report(figure{name: name + "SQL per 1,000 records", ceiling: maxReplayStatements}, used.statements/float64(records)*1000)
			t.report(figure{name: name + "GETs"}, used.gets)
		}
	}
	return nil
}

func sustainedProducer(ctx context.Context, t *trial) error {
	return t.saturate(ctx, t.lasting(15*time.Minute), targets{mirroredS3: atLeast(3)})
}

// clusterLoad measures latency under a light load, and then the highest rate.
func clusterLoad(ctx context.Context, t *trial) error {
	length := t.lasting(5 * time.Minute)
	if _, err := t.measureKeyed(ctx, keyedRate, length); err != nil {
		return err
	}
	return t.saturate(ctx, length, nil)
}

// saturate runs a default Java producer.
func (t *trial) saturate(ctx context.Context, length time.Duration, ratios targets) error {
	if !t.setup.ours() { // it stores the records uncompressed, and would fill the disk
		limit := fmt.Sprint(64 << 20)
		if _, err := t.java(ctx, javaJob{Operation: opConfigure, Settings: map[string]string{"segment.bytes": limit, "retention.bytes": limit}}); err != nil {
			return err
		}
	}
	return t.watch(ctx, "default producer", func() error {
		r, cpu, err := t.metered(ctx, javaJob{Operation: opSaturate, Seconds: length.Seconds() / t.scale})
		if err != nil {
			return err
		}
		t.report(figure{name: "default producer, MB/s", ratios: ratios}, r.rate())
		for i, rate := range r.Samples {
			t.report(figure{name: fmt.Sprintf("default producer, part %d of %d, MB/s", i+1, intervals)}, rate)
		}
		t.report(figure{name: "default producer, CPU s/GB"}, cpu)
		return nil
	})
}

// sustain runs a workload once on each of its setups. One setup's failure does not cost the others their figures.
func (b *kafkaBench) sustain(ctx context.Context, w workload) (failures error) {
	for _, s := range w.setups {
		if !slices.Contains(b.setups, s) {
			continue
		}
		if err := (&trial{kafkaBench: b, setup: s}).run(ctx, []workload{w}); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", s, err))
		}
	}
	return failures
}
