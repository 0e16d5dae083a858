package topics

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestPreparedBatchesAreLentUntilTheirRelease(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		const total, maxBytes = 10_000, preparedBytes / 2
		w := x.start()
		w.create("orders", 1)
		w.produceEvents(orders0, records.Uncompressed, total/100, 100)
		fetchOne(t.Context(), w.Session, orders0, 0, 1000, 0) // finds the first row
		var headers atomic.Int32
		var lent []byte
		var emitted, borrowed int
		borrower := &Borrower{
			PutHeader: func([]byte, *records.Packed) { headers.Add(1) },
			Take:      func(_ int, batches []byte, count int) { lent, borrowed = batches, count },
		}
		req := FetchRequest{
			Partitions: []FetchPartition{{orders0, 0, maxBytes}}, MinBytes: 1, MaxBytes: maxBytes,
			Borrower: borrower, Emit: func(int, *topic.Record) { emitted++ },
		}
		first := w.Fetch(t.Context(), req)[0].Count
		synctest.Wait()
		if headers.Load() != 0 {
			t.Error("encoding began before the response was sent")
		}
		borrower.Release()
		synctest.Wait()
		if n := headers.Load(); n != 1 {
			t.Errorf("%d batches are ready for the next fetch, want 1", n)
		}
		req.Partitions[0].Offset = int64(first)
		second := w.Fetch(t.Context(), req)[0].Count
		if emitted != first || borrowed != second || !bytes.Contains(lent, eventAt(int64(first))) {
			t.Fatalf("fetched %d and %d records, of which %d were emitted and %d lent", first, second, emitted, borrowed)
		}
		want := bytes.Clone(lent)
		w.consumeEvents("orders", 1, int64(first+second), total, maxBytes)
		if !bytes.Equal(lent, want) {
			t.Error("another consumer overwrote the lent batches")
		}
		borrower.Release()
	})
}

func TestBatchThatOutgrowsItsBufferIsNotLent(t *testing.T) {
	for size := preparedBytes - batchAllowance - 20; size < preparedBytes-batchAllowance; size += 2 {
		b := &preparedBatch{buffer: new([preparedBytes]byte)}
		b.add(0, &topic.Record{Value: bytes.Repeat([]byte{1}, size)})
		b.putHeaders(func([]byte, *records.Packed) {})
		if b.encoded != nil && !bytes.Equal(b.encoded[batchAllowance:], b.batches[0].Data) {
			t.Fatalf("a value of %d bytes is lent from a buffer that lacks it", size)
		}
	}
}
