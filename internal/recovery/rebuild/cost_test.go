package rebuild_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/selftest/usage"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func encodeSlot(start *segment.Start, stream, text string) ([]byte, *segment.Footer) {
	id, seal := uuid.New(), segment.Seal{Next: start.Base}
	file := segment.AppendHeader(nil, id)
	add := func(kind segment.Kind, payload []byte) {
		file = must(segment.AppendFrame(file, id, int64(len(file)), kind, 0, payload))
		seal.Frames, seal.Digest = seal.Frames+1, xxhash.Sum64(file)
	}
	if add(segment.KindStart, must(segment.AppendStart(nil, start))); text != "" {
		add(segment.KindBatch, must(segment.AppendBatch(nil, &segment.Batch{Stream: stream, First: start.Base, Rows: []segment.Row{{Seq: start.Base, Payload: []byte(text)}}})))
		seal.Next++
	}
	add(segment.KindSeal, segment.AppendSeal(nil, seal))
	var body bytes.Buffer
	footer := must(must(segment.PlanBundle(bytes.NewReader(file), int64(len(file)))).WriteTo(&body, segment.BundleOptions{Object: id, Fence: text == "", Sealed: 1}))
	return body.Bytes(), footer
}

func encodeObject(stream string, batches ...[]segment.Row) []byte {
	return encodeChunks(stream, batches)
}

// encodeChunks returns a stream object with a chunk for each list of batches.
func encodeChunks(stream string, chunks ...[][]segment.Row) []byte {
	var body bytes.Buffer
	w := segment.NewObjectWriter(&body, &segment.Footer{Kind: segment.ObjStream, Object: uuid.New()})
	for _, batches := range chunks {
		var raw []byte
		for _, rows := range batches {
			batch := must(segment.AppendBatch(nil, &segment.Batch{Stream: stream, First: rows[0].Seq, Rows: rows}))
			raw = must(segment.AppendFrame(raw, uuid.Nil, 0, segment.KindBatch, 0, batch))
		}
		chunk := segment.Chunk{Stream: stream, Epoch: 1}
		chunk.SetTally(must(segment.TallyFrames(raw)))
		stored := must(segment.EncodeChunk(new([]byte), &chunk, raw))
		must(w, w.AddStored(chunk, stored))
	}
	must(w.Finish())
	return body.Bytes()
}

// bucketOf returns a bucket with n objects of one row and one stream each: stream objects, then slots.
func bucketOf(tb testing.TB, n int) objstore.Driver {
	store := newStore(memstore.New(memstore.Options{}))
	put := func(key string, body []byte) { must(store.PutOnce(tb.Context(), key, body, nil)) }
	put(segment.StampKey(), must(segment.EncodeStamp(segment.Stamp{Deployment: uuid.New(), Class: segment.ClassStandard})))
	put(segment.TopologyKey(1), must(segment.EncodeTopology(&segment.TopologyRecord{
		Epoch: 1, Shards: 1, Class: segment.ClassStandard, Buckets: []string{store.Name()}, Settle: true, State: "open",
	})))
	prev := uuid.New()
	for i := 1; i <= n; i++ {
		name, seq := fmt.Sprint("stream-", i), segment.Seq(i)
		if i <= n/2 {
			put(segment.StreamKey(name, 1, seq, 0), encodeObject(name, []segment.Row{{Seq: seq}}))
			continue
		}
		body, footer := encodeSlot(&segment.Start{Chain: firstChain, ID: segment.ID(i), Base: seq, Term: 1, Prev: prev}, name, "row")
		put(segment.SlotKey(firstChain, segment.ID(i)), body)
		prev = footer.Slot.UUID
	}
	return store.Driver()
}

func TestRequests(t *testing.T) {
	const objects = 2500 // more than a page of rows
	bucket := bucketOf(t, objects)
	for _, dryRun := range []bool{true, false} {
		calls := map[objstore.Op]int{}
		counted := faultstore.Wrap(bucket, func(c faultstore.Call) faultstore.Fault {
			calls[c.Op]++
			return faultstore.Fault{}
		})
		cat := memory.New(memory.Options{})
		o := options(objstore.Classes{"standard": {newStore(counted)}}, cat)
		o.DryRun = dryRun
		if r := must(rebuild.Run(t.Context(), o)); r.Rows != objects || !r.Verified {
			t.Fatalf("%+v", r)
		}
		if calls[objstore.OpList] != objects/1000+1 || calls[objstore.OpGet] > objects+15 || calls[objstore.OpPut] > 12 || calls[objstore.OpDelete] > 0 || calls[objstore.OpHead] > 8 || dryRun && calls[objstore.OpPut] > 0 {
			t.Errorf("dry run %t: %v", dryRun, calls)
		}
		if !dryRun && must(cat.Status(t.Context())).Streams != objects {
			t.Error("streams are missing from the catalog")
		}
	}
}

// At 25 ms per round trip, 500 objects per second needs 12.5 objects per round trip.
func TestSequentialRoundTrips(t *testing.T) {
	const objects = 1000
	synctest.Test(t, func(t *testing.T) {
		slow := faultstore.Wrap(bucketOf(t, objects), func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Before: func() { time.Sleep(time.Millisecond) }}
		})
		start := time.Now()
		must(rebuild.Run(t.Context(), options(objstore.Classes{"standard": {newStore(slow)}}, memory.New(memory.Options{}))))
		trips := time.Since(start).Milliseconds()
		if t.Log(trips, "round trips"); trips > objects/20 {
			t.Errorf("too many for %d objects", objects)
		}
	})
}

// BenchmarkRebuild loads SQLite. Its CPU time excludes the listing, for which memstore sorts
// all keys per page. Its memory is an upper bound: the bucket shares the heap and delays collections.
func BenchmarkRebuild(b *testing.B) {
	for _, objects := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(objects), func(b *testing.B) {
			classes := objstore.Classes{"standard": {newStore(bucketOf(b, objects))}}
			before, _ := usage.CPU()
			peak := usage.WatchResident()
			for b.Loop() {
				cat := must(sqlite.Open(b.Context(), sqlite.Options{Path: filepath.Join(b.TempDir(), "catalog.db"), Create: true}))
				o := options(classes, cat)
				start, _ := usage.CPU()
				o.Progress = func(step string, _, _ int) {
					if step == "Reading records" {
						listed, _ := usage.CPU()
						before += listed - start
					}
				}
				must(must(rebuild.Run(b.Context(), o)), cat.Close())
			}
			after, _ := usage.CPU()
			b.ReportMetric(float64(peak()>>20), "peak-MiB")
			b.ReportMetric(float64((after-before).Microseconds())/float64(b.N*objects), "cpu-µs/object")
		})
	}
}
