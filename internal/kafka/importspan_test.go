package kafka

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// storedBatch is a source's batch. Each record's key, header and time are derived from its offset.
func storedBatch(edit func(*kmsg.RecordBatch), base int64, deltas ...int32) []byte {
	return batchOf(func(b *kmsg.RecordBatch) {
		b.FirstOffset, b.FirstTimestamp, b.NumRecords, b.LastOffsetDelta = base, base, int32(len(deltas)), 0
		for _, delta := range deltas {
			key := strconv.AppendInt(nil, base+int64(delta), 10)
			r := kmsg.Record{OffsetDelta: delta, TimestampDelta64: int64(delta), Key: key, Value: make([]byte, 1024), Headers: []kmsg.Header{{Key: "h", Value: key}}}
			r.Length = int32(len(r.AppendTo(nil)) - 1)
			b.Records, b.LastOffsetDelta = r.AppendTo(b.Records), delta
		}
		if edit != nil {
			edit(b)
		}
	})
}

func decodingServer() *Server {
	return &Server{memory: newMemory(memlimit.NewPool(64 << 20)), codecs: records.Decompressor{Limit: usualBatchBytes}}
}

// decodeSpan checks what topic.Imported requires of every part, and that no memory leaks.
func decodeSpan(t *testing.T, s *Server, span importwire.Span, data []byte, visit func(topic.Batch)) error {
	t.Helper()
	next, d := span.From, spanDecoder{server: s, span: span, data: data}
	err := d.each(t.Context(), func(part topic.Imported) error {
		if part.From != next || part.To < next || part.To > span.To {
			t.Fatalf("the part [%d, %d) follows offset %d", part.From, part.To, next)
		}
		for _, b := range part.Batches {
			for i, r := range b.Records {
				if r.Offset < next || r.Offset >= part.To || b.Packed != nil && i > 0 && r.Offset != next {
					t.Fatalf("offset %d where [%d, %d) is left", r.Offset, next, part.To)
				}
				next = r.Offset + 1
			}
			visit(b)
		}
		next = part.To
		return nil
	})
	if leaked := s.memory.records.used.Load() + s.memory.decompressing.used.Load(); leaked != 0 || err == nil && next != span.To {
		t.Fatalf("ended at %d of %d, and leaked %d bytes", next, span.To, leaked)
	}
	return err
}

func TestSpanKeepsOffsetsTimesAndCompression(t *testing.T) {
	t.Parallel()
	const deleteHorizonBit = 0x40
	for name, compress := range compressors() {
		flagged := func(bits int16) func(*kmsg.RecordBatch) {
			return func(b *kmsg.RecordBatch) { compress(b); b.Attributes |= bits; b.MaxTimestamp, b.ProducerID = 999, 7 }
		}
		data := slices.Concat(
			storedBatch(compress, 0, 0), storedBatch(compress, 10, 0, 1), storedBatch(flagged(transactionalBit), 20, 0, 1),
			storedBatch(flagged(deleteHorizonBit), 30, 2, 5), storedBatch(nil, 40), storedBatch(flagged(appendTimeBit), 50, 0, 1),
			storedBatch(func(b *kmsg.RecordBatch) { b.FirstTimestamp, b.LastOffsetDelta = -1, 5 }, 60, 0), storedBatch(compress, 70, 0, 1),
		)
		got := ""
		err := decodeSpan(t, decodingServer(), importwire.Span{From: 11, To: 71}, data, func(b topic.Batch) {
			for _, r := range b.Records {
				got += fmt.Sprintf("%d@%d ", r.Offset, records.Millis(r.Time))
				if string(r.Key) != strconv.FormatInt(r.Offset, 10) || !bytes.Equal(r.Headers[0].Value, r.Key) || r.AppendTime != (r.Offset/10 == 5) {
					t.Errorf("%s: offset %d has key %q, headers %q, append time %t", name, r.Offset, r.Key, r.Headers, r.AppendTime)
				}
			}
			if b.Packed != nil {
				got += "packed "
			}
		})
		if want := "11@11 20@20 21@21 packed 32@32 35@35 50@999 51@999 packed 60@-1 70@70 "; got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestSpanIsDecodedInBoundedParts(t *testing.T) {
	t.Parallel()
	const batches = 4000
	var data []byte
	s, compress, seen := decodingServer(), compressors()["snappy"], 0
	for i := range int64(batches) {
		data = append(data, storedBatch(compress, 2*i, 0)...)
	}
	err := decodeSpan(t, s, importwire.Span{To: 2 * batches}, data, func(b topic.Batch) {
		if held := s.memory.records.used.Load(); held == 0 || held > 2*spanPartBytes || string(b.Records[0].Key) != strconv.Itoa(2*seen) {
			t.Fatalf("batch %d has key %q, with %d bytes reserved", seen, b.Records[0].Key, held)
		}
		seen++
	})
	if err != nil || seen != batches {
		t.Fatalf("%d batches, %v", seen, err)
	}
}

func TestSpanRefusals(t *testing.T) {
	t.Parallel()
	valid := storedBatch(nil, 0, 0, 1)
	for name, c := range map[string]struct {
		data []byte
		code int16
	}{
		"truncated":        {valid[:100], codeInvalidRecord},
		"trailing bytes":   {slices.Concat(valid, []byte{0}), codeInvalidRecord},
		"checksum":         {slices.Concat(valid[:len(valid)-1], []byte{0}), codeCorruptMessage},
		"overlap":          {slices.Concat(valid, storedBatch(nil, 1, 0)), codeInvalidRecord},
		"repeated offset":  {storedBatch(nil, 0, 1, 1), codeInvalidRecord},
		"beyond the batch": {storedBatch(func(b *kmsg.RecordBatch) { b.LastOffsetDelta = 0 }, 0, 1), codeInvalidRecord},
		"overflow":         {storedBatch(nil, math.MaxInt64, 0, 1), codeInvalidRecord},
		"control":          {storedBatch(func(b *kmsg.RecordBatch) { b.Attributes = controlBit }, 0, 0), codeInvalidRecord},
	} {
		err := decodeSpan(t, decodingServer(), importwire.Span{To: 10}, c.data, func(topic.Batch) { t.Errorf("%s: got records", name) })
		wantGroupCode(t, name, produceCode(err), c.code)
	}
}

func FuzzSpan(f *testing.F) {
	for _, compress := range compressors() {
		f.Add(storedBatch(compress, 3, 0, 1), batchOf(func(b *kmsg.RecordBatch) { b.FirstOffset = 7 }, kmsg.Record{}, kmsg.Record{}), uint8(3), uint8(9))
	}
	f.Add(batchOf(nil, stampedRecords(oddTimestamps)...), []byte{}, uint8(0), uint8(99))
	s := decodingServer()
	f.Fuzz(func(t *testing.T, first, second []byte, from, length uint8) {
		var data []byte
		for _, b := range [][]byte{first, second} {
			if len(b) >= batchHeaderBytes {
				b = sealBatch(bytes.Clone(b))
			}
			data = append(data, b...)
		}
		span := importwire.Span{From: int64(from), To: int64(from) + int64(length)}
		if err := decodeSpan(t, s, span, data, func(topic.Batch) {}); retriable(produceCode(err)) {
			t.Fatalf("an importer would retry %v", err)
		}
	})
}
