package topics

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func eventAt(offset int64) []byte {
	rng := rand.New(rand.NewPCG(uint64(offset), 1))
	return fmt.Appendf(nil, `{"id":%d,"user":"user-%d","action":"checkout","trace":"%x","agent":"a browser with a long and unchanging name","region":"north-east"}`, offset, rng.IntN(999), rng.Uint32())
}

// produceEvents fills an empty partition, and returns the compressed bytes.
func (w *topicWriter) produceEvents(p Partition, codec records.Codec, batches, each int) (sent int) {
	t := w.x.T
	var pending []topic.Pending
	for n := range batches {
		b := topic.Batch{AckAll: true, Producer: &topic.Producer{ID: 1, Sequence: int32(n * each)}}
		for i := range each {
			b.Records = append(b.Records, topic.Record{Time: time.Now().Truncate(time.Second).UnixNano(), Value: eventAt(int64(n*each + i))})
		}
		if codec != records.Uncompressed {
			b.Packed = recordstest.Pack(codec, each, func(i int) records.Record { return records.Record(b.Records[i]) })
			sent += len(b.Packed.Data)
		}
		pending = append(pending, sitetest.Must(w.Produce(t.Context(), Produce{Topic: p.Topic, Partition: p.Index, Batch: b}))(t))
	}
	for _, p := range pending {
		sitetest.Must(p.Wait(t.Context()))(t)
	}
	return sent
}

// consumed is how records arrived.
type consumed struct{ packedBytes, withCodec, plain int }

// consumeEvents checks every record of a topic's first partitions, from an offset to end.
func (w *topicWriter) consumeEvents(name string, partitions int32, from, end int64, maxBytes int) (got consumed) {
	t := w.x.T
	t.Helper()
	req, left := FetchRequest{MinBytes: 1, MaxBytes: 1 << 30}, int64(partitions)*(end-from)
	for i := range partitions {
		req.Partitions = append(req.Partitions, FetchPartition{Partition{name, i}, from, maxBytes})
	}
	req.Emit = func(i int, r *topic.Record) {
		switch {
		case r.Packed != nil:
			got.packedBytes += len(r.Packed.Data)
			if r.Packed.Count > records.MaxMerged {
				t.Errorf("a batch has %d records", r.Packed.Count)
			}
		case r.Codec != records.Uncompressed:
			got.withCodec++
		default:
			got.plain++
		}
		recordstest.Each((*records.Record)(r), func(r *records.Record) {
			if at := req.Partitions[i].Offset; r.Offset != at || !bytes.Equal(r.Value, eventAt(at)) {
				t.Errorf("got offset %d with %s, want offset %d", r.Offset, r.Value, at)
			}
			req.Partitions[i].Offset, left = r.Offset+1, left-1
		})
	}
	for fetches := 0; left > 0 && !t.Failed(); fetches++ {
		for i, f := range w.Fetch(t.Context(), req) {
			if f.AtEnd {
				req.Partitions[i].Offset = f.End
			}
			if f.Err != nil || fetches > 1000 {
				t.Fatalf("fetch %d: %+v", fetches, f)
			}
		}
	}
	return got
}

func (x *topicSite) refsOf(stream string) []catalog.Ref {
	return sitetest.Must(x.Cat.Plan(x.T.Context(), catalog.PlanRequest{Stream: stream, Limit: 1000}))(x.T).Refs
}

func TestCompressionIsKeptWhereverTheRecordsAre(t *testing.T) {
	for _, partitions := range []int32{1, 3} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.EnableMirror()
			w, sent := x.start(), 0
			w.create("orders", partitions)
			for i := range partitions {
				sent += w.produceEvents(Partition{"orders", i}, records.Zstd, 10, 300)
			}
			check := func(where string) {
				for _, maxBytes := range []int{100, 10_000, 1 << 20} {
					if got := w.consumeEvents("orders", partitions, 0, 3000, maxBytes); got != (consumed{packedBytes: sent}) {
						t.Errorf("%s, %d bytes at a time: %+v, want %d packed bytes", where, maxBytes, got, sent)
					}
				}
				if got := w.consumeEvents("orders", partitions, 410, 3000, 10_000); got.withCodec != 190*int(partitions) || got.plain > 0 {
					t.Errorf("%s, from inside a batch: %+v", where, got)
				}
			}
			check("on the disk")
			w.Kill()
			w = x.start()
			check("replayed from the mirror")
			w.Stop()
			x.Audit()
			x.Reshard(2)
			x.Rebuild(false)
			w = x.start()
			check("compacted and rebuilt")
		})
	}
}

func TestRecordsDeletedInsideABatchAreGone(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.produceEvents(orders0, records.Zstd, 3, 300)
		for _, start := range []int64{7, 310} { // on the disk, then in a compacted object
			w.consumeEvents("orders", 1, start-start%300, 900, 1<<20)
			sitetest.Must(w.DeleteRecords(t.Context(), orders0, start))(t)
			x.Want(w.fetch(start-start%300).Err, ErrOffsetRange)
			w.consumeEvents("orders", 1, start, 900, 1<<20)
			x.Audit()
			x.Audit()
			ref := x.refsOf(orders0Stream)[0]
			stored, _, err := x.Reads.ReadRange(t.Context(), ref.Key, ref.Offset, ref.Stored)
			x.Must(err)
			raw := sitetest.Must(segment.DecodeChunk(&segment.Chunk{Stored: ref.Stored, Raw: ref.Raw, Codec: ref.Codec, CRC: ref.CRC, Sum: ref.Sum}, stored))(t)
			if bytes.Contains(raw, eventAt(start-1)) || !bytes.Contains(raw, eventAt(start)) {
				t.Errorf("the bucket does not start at offset %d", start)
			}
		}
	})
}

func TestCompactedBatchesAreAboutAsSmallAsRows(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const total = 600
		w := x.start()
		each := func(visit func(name string, codec records.Codec, size int)) {
			for _, size := range []int{10, total} {
				for codec := range records.Zstd + 1 {
					visit(fmt.Sprint(codec, "-", size), codec, size)
				}
			}
		}
		each(func(name string, codec records.Codec, size int) {
			w.create(name, 1)
			w.produceEvents(Partition{name, 0}, codec, total/size, size)
		})
		x.Audit()
		var rows catalog.Ref
		each(func(name string, codec records.Codec, _ int) {
			ref := x.refsOf("topics/" + name + "/0")[0]
			if codec == records.Uncompressed {
				rows = ref
			} else if got := w.consumeEvents(name, 1, 0, total, 1<<20); got.plain > 0 || ref.Rows != total || ref.Stored*10 > rows.Stored*13 {
				t.Errorf("%s takes %d bytes, and rows take %d; fetched %+v", name, ref.Stored, rows.Stored, got)
			}
			if size := rowBytesOf(&ref); size > rows.Bytes*101/100 || size < rows.Bytes/2 {
				t.Errorf("%s counts as %d bytes before compression, and its rows as %d", name, size, rows.Bytes)
			}
		})
	})
}

func TestATopicDecidesWhetherBatchesArePacked(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		want := func(name, compression string, packed bool) {
			w.create(name, 1)
			x.Must(w.AlterTopic(t.Context(), name, map[string]*string{compressionConfig: &compression}, false))
			w.produceEvents(Partition{name, 0}, records.Snappy, 1, 50)
			if got := w.consumeEvents(name, 1, 0, 50, 1<<20); (got.plain == 0) != packed {
				t.Errorf("%s: %+v", name, got)
			}
		}
		want("kept", "producer", true)
		want("declined", "uncompressed", false)
		w.Stop()
		x.Rebuild(false)
		w = x.start()
		want("rebuilt", "snappy", true)
	})
}

func TestPreparedBatchesHaveABoundedNumberOfRecords(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const total = 20_000
		w := x.start()
		w.create("orders", 1)
		w.produceEvents(orders0, records.Uncompressed, total/100, 100)
		got := w.consumeEvents("orders", 1, 0, total, preparedBytes)
		if prepared := total - got.plain; prepared <= records.MaxMerged {
			t.Errorf("only %d records were prepared", prepared)
		}
	})
}

func TestPreparedRecordsAreNotSentOnceDeleted(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const total, maxBytes = 5000, 2 * minFrameStop
		w := x.start()
		w.create("orders", 1)
		w.produceEvents(orders0, records.Uncompressed, total/100, 100)
		if got := w.consumeEvents("orders", 1, 0, total, maxBytes); got.packedBytes == 0 {
			t.Errorf("nothing was prepared: %+v", got)
		}
		next := int64(fetchOne(t.Context(), w.Session, orders0, 0, maxBytes, 0).Count)
		synctest.Wait()
		sitetest.Must(x.Cat.TrimStream(t.Context(), orders0Stream, segment.Pos{Epoch: 1, Seq: x.refsOf(orders0Stream)[0].First + segment.Seq(next) + 1}))(t)
		time.Sleep(2 * time.Second)
		x.Want(w.fetch(next).Err, ErrOffsetRange)
		w.consumeEvents("orders", 1, next+1, total, maxBytes)
	})
}
