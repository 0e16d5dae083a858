package localtier

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// These tests run in virtual time, in which only the bucket's writes take any.
const putTime = 50 * time.Millisecond

type slowBucket struct {
	t       *testing.T
	writer  *Writer
	streams []string // one per shard
	puts    atomic.Int64
	down    atomic.Bool

	unchecked atomic.Bool // down since the process started
}

func withSlowBucket(t *testing.T, shards uint32, cfg Config, test func(*testing.T, *slowBucket)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { runSlowBucket(t, memory.New(memory.Options{}), shards, cfg, test) })
}

func runSlowBucket(t *testing.T, cat catalog.Catalog, shards uint32, cfg Config, test func(*testing.T, *slowBucket)) {
	ctx, b := t.Context(), &slowBucket{t: t}
	store, err := objstore.New(faultstore.Wrap(memstore.New(memstore.Options{}), func(c faultstore.Call) faultstore.Fault {
		switch {
		case b.unchecked.Load():
			return uncheckedFault()
		case b.down.Load():
			return faultstore.Fault{Kind: faultstore.NotApplied}
		case c.Op == objstore.OpPut:
			b.puts.Add(1)
			return faultstore.Fault{Before: func() { time.Sleep(putTime) }}
		}
		return faultstore.Fault{}
	}), objstore.Config{})
	noError(t, err)
	_, err = cat.Init(ctx, uuid.New())
	noError(t, err)
	topo, err := cat.EnsureTopology(ctx, catalog.Topology{
		Epoch: 1, Shards: shards, Class: segment.ClassStandard, Buckets: []string{"mem"}, Settle: true, State: catalog.TopologyOpen,
	})
	noError(t, err)
	cfg.WAL.FS, cfg.MinFreeDisk = powercut.New(), -1
	b.writer, err = Open(ctx, Options{
		Dir: "/w", Catalog: cat, Topology: topo, Config: cfg, Classes: objstore.Classes{string(topo.Class): {store}},
	})
	noError(t, err)
	defer func() { noError(t, b.writer.Close(ctx)) }()
	for n := range segment.Shard(shards) {
		b.streams = append(b.streams, streamOf(t, n, shards))
	}
	b.puts.Add(-1) // opening advances the witness once for all shards
	test(t, b)
}

// load starts n shared appends at a fixed interval, over all shards. It returns their
// latencies and the PUTs made until the last interval ended.
func (b *slowBucket) load(n int, every time.Duration) (latencies []time.Duration, puts int64) {
	latencies = make([]time.Duration, n)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range n {
		wg.Go(func() {
			start := time.Now()
			if _, err := b.writer.Append(b.t.Context(), b.streams[i%len(b.streams)], []segment.Row{{}}, AckShared); err != nil {
				b.t.Error(err)
			}
			latencies[i] = time.Since(start)
		})
		time.Sleep(every)
	}
	return latencies, b.puts.Load()
}

func TestSharedAckLatencyAndPuts(t *testing.T) {
	effort.Long(t)
	const ms, seconds = time.Millisecond, 6
	for name, c := range map[string]struct {
		shards       uint32
		cfg          Config
		every, worst time.Duration
		putRate      int64
	}{
		"idle":         {1, Config{}, time.Second, putTime, 1},
		"4 shards":     {4, Config{}, 10 * ms, 350 * ms, 17},
		"16 shards":    {16, Config{}, 10 * ms, 750 * ms, 32},
		"64 shards":    {64, Config{}, 10 * ms, 2500 * ms, 32},
		"short window": {1, Config{SharedWindow: 10 * ms}, 10 * ms, 2 * putTime, 21},
		"low rate":     {4, Config{PublishRate: 2}, 10 * ms, 2500 * ms, 2},
		"high rate":    {16, Config{PublishRate: 128}, 10 * ms, 350 * ms, 65},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowBucket(t, c.shards, c.cfg, func(t *testing.T, b *slowBucket) {
				latencies, puts := b.load(int(seconds*time.Second/c.every), c.every)
				t.Logf("worst latency %v, %.1f PUT/s", slices.Max(latencies), float64(puts)/seconds)
				if slices.Max(latencies) > c.worst || puts > c.putRate*seconds {
					t.Errorf("want at most %v and %d PUT/s", c.worst, c.putRate)
				}
			})
		})
	}
}

func TestLatencyRecoversAfterAnOutage(t *testing.T) {
	const perSecond, outage, recovery = 10, 30, 5
	longest := func(window time.Duration) time.Duration { return window }
	withSlowBucket(t, 4, Config{Jitter: longest}, func(t *testing.T, b *slowBucket) {
		b.down.Store(true)
		time.AfterFunc(outage*time.Second, func() {
			for _, st := range b.writer.Status() {
				// One early seal, up to three by age, and the open segment.
				if st.UnpublishedSegments > 5 {
					t.Errorf("%d segments are queued", st.UnpublishedSegments)
				}
			}
			b.down.Store(false)
		})
		latencies, _ := b.load((outage+2*recovery)*perSecond, time.Second/perSecond)
		for i, latency := range latencies {
			ended := time.Duration(i)*time.Second/perSecond + latency
			if latency > DefaultSharedWindow+2*putTime && ended > (outage+recovery)*time.Second {
				t.Fatalf("an append took %v and ended at %v", latency, ended)
			}
		}
	})
}
