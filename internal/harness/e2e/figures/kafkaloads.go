//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/faultproxy"
)

// workload is what the Java client does with one new topic.
type workload struct {
	peerSettings map[string]string // further topic settings of apacheFsync

	name       string
	partitions int
	setups     []setup // Strandline's, and Kafka's too if it is sustained
	run        func(context.Context, *trial) error
	long       bool      // runs once, and not on Kafka unless it is sustained
	peer       *workload // what Kafka runs in its place

	sustained bool // runs only on request, once on each of its setups
	// writers run with a separate auditor, in place of up. Several get a synchronous standby, and Kafka as many brokers.
	writers      int
	entry        entryKind
	lingerMillis int           // of the zone load
	window       time.Duration // of the relay; by default relayWindow
	maxRefs      float64       // a target
}

func (w workload) String() string { return w.name }

// group names the workloads that share their deployments and their table.
func (w workload) group() string {
	if w.long {
		return w.name
	}
	name, _, _ := strings.Cut(w.name, "-")
	return name
}

func workloads() []workload {
	up, s3, both := []setup{plainUp}, []setup{plainS3}, []setup{plainUp, mirroredS3}
	narrow := workload{name: "basic-1", partitions: 1, setups: both, run: defaultProducer}
	wide := workload{name: "basic-16", partitions: 16, setups: both, run: defaultProducer}
	onUp := func(t target) targets { return targets{plainUp: t} }
	all := []workload{{name: "basic-latency", partitions: 1, setups: both, run: sendToReceive}, narrow, wide}
	add := func(name string, setups []setup, l largeBatches) {
		all = append(all, workload{name: name, partitions: 16, setups: setups, run: l.run})
	}
	add("basic-consume", up, largeBatches{title: "recent records", codec: "none", consume: onUp(atLeast(0.7)), consumeCPU: onUp(atMost(4))})
	add("batches-plain", both, largeBatches{title: "large plain batches", codec: "none", produce: onUp(atLeast(1)), consume: onUp(atLeast(1))})
	all = append(all, workload{
		name: "batches-recompressed", partitions: 16, setups: up,
		peerSettings: map[string]string{"compression.type": "zstd", "compression.zstd.level": "1"},
		run:          largeBatches{title: "plain batches that Kafka with fsync compresses too", codec: "none"}.run,
	})
	add("batches-zstd", both, largeBatches{
		title: "large zstd batches", codec: "zstd", expansion: 1.1,
		produce: onUp(atLeast(1.1)), produceCPU: onUp(atMost(1.2)), consume: onUp(atLeast(1)), consumeCPU: onUp(atMost(4)),
	})
	add("batches-lz4", both, largeBatches{title: "large lz4 batches", codec: "lz4"})
	add("history-plain", s3, largeBatches{title: "plain history", codec: "none", cold: true, consume: targets{plainS3: atLeast(0.35)}})
	add("history-zstd", s3, largeBatches{title: "zstd history", codec: "zstd", cold: true, expansion: 1.1})
	add("history-lz4", s3, largeBatches{title: "lz4 history", codec: "lz4", cold: true})
	all = append(all, transactionWorkloads()...)
	all = append(all, workload{name: "paced", partitions: 16, setups: []setup{mirroredS3}, run: pacedLoad, long: true})
	all = append(all, workload{name: "drain", partitions: 1, setups: s3, run: drainBuffer, long: true})
	for _, s := range both {
		for _, w := range []*workload{&narrow, &wide} {
			name := fmt.Sprintf("steady-%s-%d", s, w.partitions)
			all = append(all, workload{name: name, partitions: w.partitions, setups: []setup{s}, run: steadyLoad, long: true, peer: w})
		}
	}
	all = append(all, workload{name: "cleaned", partitions: 1, setups: up, run: cleanedRead, long: true})
	return append(all, sustainedWorkloads()...)
}

func sendToReceive(ctx context.Context, t *trial) error {
	seconds := 1.5
	if t.discard { // no other load makes enough requests to warm Kafka's fetch path
		seconds = 8
	}
	r, err := t.java(ctx, javaJob{Operation: opEcho, Seconds: seconds, Settings: map[string]string{"linger.ms": "0"}})
	if err == nil {
		t.note(figure{name: "send to receive: p50, ms", ratios: targets{plainUp: atMost(4)}}, median(r.Samples))
		t.note(figure{name: "send to receive: p99, ms"}, p99(r.Samples))
	}
	return err
}

func defaultRate(partitions int) figure {
	if partitions == 1 {
		return figure{name: "default producer, 1 partition: MB/s", ratios: targets{plainUp: atLeast(1.2), mirroredS3: atLeast(1)}}
	}
	return figure{name: fmt.Sprintf("default producer, %d partitions: MB/s", partitions), ratios: targets{plainUp: atLeast(3), mirroredS3: atLeast(2)}}
}

func defaultProducer(ctx context.Context, t *trial) error {
	r, cpu, err := t.metered(ctx, javaJob{Operation: opSaturate, Seconds: 4})
	if f := defaultRate(t.partitions); err == nil {
		t.note(f, r.rate())
		t.note(figure{name: strings.TrimSuffix(f.name, "MB/s") + "CPU s/GB"}, cpu)
	}
	return err
}

// largeBatches fills a topic from a tuned producer, and reads it with a default consumer.
type largeBatches struct {
	title, codec string
	cold         bool // Strandline reads compacted objects from the bucket; Kafka still has its page cache

	produce, produceCPU, consume, consumeCPU targets
	expansion                                float64
}

func tunedProducer(codec string) map[string]string {
	return map[string]string{"batch.size": "500000", "linger.ms": "20", "max.request.size": "8000000", "buffer.memory": "134217728", "compression.type": codec}
}

// pacedLoad sends 30 MB/s before compression. It starts after each shard's first upload, which precedes mirroring.
func pacedLoad(ctx context.Context, t *trial) (err error) {
	var r javaResult
	var fallbacks [2]float64
	for i, seconds := range []float64{0.1, 20} {
		if r, err = t.java(ctx, javaJob{Operation: opFill, Seconds: seconds, Rate: 137_000, Settings: tunedProducer("zstd")}); err != nil {
			return err
		}
		if fallbacks[i], err = t.site.metric(ctx, t.server, "strandline_mirror_fallbacks_total"); err != nil {
			return err
		}
	}
	t.note(figure{name: "paced zstd batches: MB/s"}, r.rate())
	t.note(figure{name: "paced zstd batches: fallbacks to the bucket"}, fallbacks[1]-fallbacks[0])
	return nil
}

func (l largeBatches) run(ctx context.Context, t *trial) error {
	sent, cpu, err := t.metered(ctx, javaJob{Operation: opFill, Seconds: 3, Settings: tunedProducer(l.codec)})
	if err != nil {
		return err
	}
	t.note(figure{name: l.title + ": produce, MB/s", ratios: l.produce}, sent.rate())
	t.note(figure{name: l.title + ": produce, CPU s/GB", ratios: l.produceCPU}, cpu)
	if l.cold && t.setup.ours() {
		if err := t.restartCold(ctx); err != nil {
			return err
		}
		before := t.site.proxy.Traffic()
		defer func() {
			t.note(figure{name: l.title + ": GETs per GB"}, float64(t.site.proxy.Traffic().Sub(before).Reads)/sent.Bytes*1e9)
		}()
	}
	syscall.Sync()
	got, cpu, err := t.metered(ctx, javaJob{Operation: opConsume, Records: sent.Records})
	if err != nil {
		return err
	}
	if got.Records != sent.Records || got.Bytes != sent.Bytes {
		return fmt.Errorf("%s: consumed %d records with %.0f bytes, want %d with %.0f", t.topic, got.Records, got.Bytes, sent.Records, sent.Bytes)
	}
	t.note(figure{name: l.title + ": consume, MB/s", ratios: l.consume}, got.rate())
	t.note(figure{name: l.title + ": consume, CPU s/GB", ratios: l.consumeCPU}, cpu)
	t.note(figure{name: l.title + ": bytes fetched per byte produced", ceiling: l.expansion}, got.WireBytes/sent.WireBytes)
	return nil
}

// restartCold compacts everything, and replaces the servers with ones that have empty disks.
func (t *trial) restartCold(ctx context.Context) error {
	t.site.proxy.SetProfile(faultproxy.Profile{})
	if err := errors.Join(t.stopServers(), t.site.prepare(ctx, "auditor", "--once", "--settle-age", "0s", "--linger", "1ms")); err != nil {
		return err
	}
	return t.startServers(ctx)
}

const maxDrainSeconds = 40

func (t *trial) drainJob() javaJob {
	const defaultBuffer = 32 << 20
	return javaJob{Operation: opDrain, Settings: map[string]string{"buffer.memory": fmt.Sprint(t.scaled(defaultBuffer))}}
}

func drainBuffer(ctx context.Context, t *trial) error {
	var r javaResult
	c, err := t.site.measure(nil, func() (err error) {
		r, err = t.java(ctx, t.drainJob())
		return err
	})
	if err == nil {
		t.note(figure{name: "drain: a default producer's full buffer, s", ceiling: maxDrainSeconds}, r.Seconds)
		t.note(figure{name: "drain: PUTs per second"}, c.putRate())
	}
	return err
}

// steadyLoad runs a default producer for five minutes, and watches whether the auditor keeps up.
func steadyLoad(ctx context.Context, t *trial) error {
	var slots []float64
	var watcher errgroup.Group
	loading, stop := context.WithCancel(ctx)
	watcher.Go(func() (err error) {
		slots, err = t.watchSlots(ctx, loading)
		return err
	})
	r, cpu, err := t.metered(ctx, javaJob{Operation: opSaturate, Seconds: 300})
	stop()
	if err := errors.Join(err, watcher.Wait()); err != nil {
		return err
	}
	short := defaultRate(t.partitions)
	for i, rate := range r.Samples {
		t.note(figure{name: fmt.Sprintf("%s: minute %d, MB/s", t.topic, i+1), peer: short.name, ratios: short.ratios}, rate)
	}
	t.note(figure{name: t.topic + ": CPU s/GB"}, cpu)
	t.note(figure{name: t.topic + ": oldest uncompacted slot, at most, s"}, slices.Max(slots))
	t.note(figure{name: t.topic + ": oldest uncompacted slot, at the end, s"}, slots[len(slots)-1])
	objects, err := t.countObjects(ctx)
	if err == nil {
		t.note(figure{name: t.topic + ": objects in the bucket"}, objects)
	}
	return err
}

// watchSlots takes the age of the oldest uncompacted slot every second, and once more when loading ends.
// It reads the catalog, because the metric is cached for 15 seconds.
func (t *trial) watchSlots(ctx, loading context.Context) (ages []float64, err error) {
	var cat catalog.Catalog
	if t.setup == plainUp {
		cat, err = sqlite.Open(ctx, sqlite.Options{Path: filepath.Join(t.site.writerDir(0), "catalog.db"), ReadOnly: true})
	} else {
		cat, err = postgres.Open(ctx, postgres.Options{DSN: t.site.catalog})
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cat.Close()) }()
	for more := true; more; {
		more = child.Pause(loading, time.Second)
		chains, err := cat.Chains(ctx)
		if err != nil {
			return nil, err
		}
		var oldest float64
		for _, c := range chains {
			if !c.TransitSince.IsZero() {
				oldest = max(oldest, time.Since(c.TransitSince).Seconds())
			}
		}
		ages = append(ages, oldest)
	}
	return ages, nil
}

func (t *trial) countObjects(ctx context.Context) (n float64, err error) {
	if t.setup != plainUp {
		for o := range t.site.bare.Core.Client.ListObjects(ctx, t.site.bucket, minio.ListObjectsOptions{Recursive: true}) {
			n, err = n+1, errors.Join(err, o.Err)
		}
		return n, err
	}
	root := filepath.Join(t.site.writerDir(0), "bucket")
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && path != root { // the auditor has just deleted it
			return nil
		}
		if err == nil && !e.IsDir() {
			n++
		}
		return err
	})
	return n, err
}
