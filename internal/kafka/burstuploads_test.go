package kafka

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	memorycatalog "github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// blockedLoad is a number of producers that send a full request after each response.
type blockedLoad struct {
	producers, inFlight int
	shards              uint32
	requestBytes        int
	gap, put            time.Duration // the average time to prepare a request, and of an upload
}

// open returns a writer with the default settings for a real bucket.
func (l blockedLoad) open(t *testing.T) (*localtier.Writer, error) {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(1, 1))
	store, err := objstore.New(faultstore.Wrap(memstore.New(memstore.Options{}), func(c faultstore.Call) faultstore.Fault {
		if c.Op != objstore.OpPut {
			return faultstore.Fault{}
		}
		mu.Lock()
		defer mu.Unlock()
		latency := jittered(rng, l.put)
		return faultstore.Fault{Before: func() { time.Sleep(latency) }}
	}), objstore.Config{})
	if err != nil {
		return nil, err
	}
	ctx, cat := t.Context(), memorycatalog.New(memorycatalog.Options{})
	if _, err := cat.Init(ctx, uuid.New()); err != nil {
		return nil, err
	}
	topo, err := cat.EnsureTopology(ctx, catalog.Topology{
		Epoch: 1, Shards: l.shards, Class: segment.ClassStandard, Buckets: []string{"b"}, State: catalog.TopologyOpen,
	})
	if err != nil {
		return nil, err
	}
	if _, err := topic.RecordPrefix(ctx, cat, ""); err != nil {
		return nil, err
	}
	return localtier.Open(ctx, localtier.Options{
		Dir: "/w", Catalog: cat, Topology: topo, Classes: objstore.Classes{string(topo.Class): {store}},
		Config: localtier.Config{MinFreeDisk: -1, WAL: wal.Config{FS: powercut.New()}},
	})
}

func jittered(rng *rand.Rand, d time.Duration) time.Duration {
	return d/2 + time.Duration(rng.Int64N(int64(d)))
}

// produce plays one connection. Each request has batches for four partitions per shard.
func (l blockedLoad) produce(t *testing.T, w *localtier.Writer, rng *rand.Rand, requests int) {
	var b burst
	var flow backlog
	inFlight, queued := make(chan struct{}, l.inFlight), make(chan []topic.Pending, l.inFlight)
	var responder sync.WaitGroup
	defer responder.Wait()
	defer close(queued)
	responder.Go(func() {
		for batches := range queued {
			for _, pending := range batches {
				if _, err := pending.Wait(t.Context()); err != nil {
					t.Error(err)
				}
			}
			flow.Respond(time.Now(), 1)
			<-inFlight
		}
	})
	for range requests {
		inFlight <- struct{}{}
		time.Sleep(jittered(rng, l.gap))
		prompt, more := flow.arrive(time.Now())
		batch := topic.Batch{AckAll: true, Blocked: flow.client, More: more, Burst: b.join(&flow, time.Now()), Records: make([]topic.Record, 1)}
		var batches []topic.Pending
		for n := range int32(4 * l.shards) {
			pending, err := w.Topics().Enqueue(t.Context(), topic.DefaultPrefix.Stream("t", n), "", batch)
			if err != nil {
				t.Error(err)
				return
			}
			batches = append(batches, pending)
		}
		flow.judge(prompt, l.requestBytes, "app", "host")
		b.leave(&flow, l.requestBytes, time.Now())
		queued <- batches
	}
}

// uploads returns the slots per shard that some rounds take. In a round, every producer sends as many
// requests as it keeps in flight.
func (l blockedLoad) uploads(t *testing.T, rounds int) (slots int) {
	w, err := l.open(t)
	if err != nil {
		t.Fatal(err)
	}
	var producers sync.WaitGroup
	for i := range uint64(l.producers) {
		producers.Go(func() { l.produce(t, w, rand.New(rand.NewPCG(2, i)), rounds*l.inFlight) })
	}
	producers.Wait()
	for _, st := range w.Status() {
		slots += int(st.Row.AbsorbedEnd - 1)
	}
	if err := w.Close(t.Context()); err != nil {
		t.Error(err)
	}
	return slots / int(l.shards)
}

func TestBlockedProducersShareUploadsToABucket(t *testing.T) {
	segment.KeepCoders(4) // not parallel, so that no other test takes them
	const rounds, small, ms = 40, 16 << 10, time.Millisecond
	for name, load := range map[string]blockedLoad{
		"one producer":      {producers: 1, inFlight: 5, shards: 1, requestBytes: small, gap: ms, put: 50 * ms},
		"several shards":    {producers: 1, inFlight: 5, shards: 2, requestBytes: small, gap: ms, put: 120 * ms},
		"several producers": {producers: 3, inFlight: 5, shards: 1, requestBytes: small, gap: ms, put: 50 * ms},
		"one in flight":     {producers: 3, inFlight: 1, shards: 1, requestBytes: small, gap: ms, put: 50 * ms},
		"large requests":    {producers: 1, inFlight: 5, shards: 1, requestBytes: minBurstBytes, gap: 7 * ms, put: 50 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			// The first request finds the shard idle, and is uploaded alone.
			if n := load.uploads(t, rounds); n > rounds+2 {
				t.Errorf("%s: %d rounds took %d uploads per shard; want one per round", name, rounds, n)
			}
		})
	}
}
