package kafka

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

func codecOf(batch []byte) records.Codec {
	return records.Codec(batch[batchAttributesAt+1] & codecMask)
}

// startPacking returns a client of a server that has completed its upgrade.
func startPacking(t *testing.T) *testClient {
	c := startServer(t, testOptions{}).dial(t)
	c.createTopic("first")
	eventually(t, "a batch to keep its compression", func() bool {
		offset := c.produce(produceOf("first", -1, batchOf(compressors()["snappy"], sampleRecords()...))).BaseOffset
		return codecOf(c.fetch(fetchOf("first", offset, patience)).RecordBatches) == records.Snappy
	})
	return c
}

func TestConsumersGetTheProducersBytes(t *testing.T) {
	t.Parallel()
	c, want := startPacking(t), slices.Repeat(sampleRecords(), 2)
	for name, compress := range compressors() {
		c.createTopic(name)
		sent := batchOf(func(b *kmsg.RecordBatch) { compress(b); b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1, 0, 0 }, want...)
		for _, lie := range []int32{-1, 1} {
			batch := batchOf(func(b *kmsg.RecordBatch) { compress(b); b.NumRecords += lie; b.LastOffsetDelta += lie }, want...)
			wantGroupCode(t, name+" with a wrong count", c.produce(produceOf(name, -1, batch)).ErrorCode, codeInvalidRecord)
		}
		for range 2 { // the second is a retry
			if got := c.produce(produceOf(name, -1, sent)); got.ErrorCode != codeNone || got.BaseOffset != 0 {
				t.Fatalf("%s: %+v", name, got)
			}
		}
		for _, version := range []int16{fetchZstd - 1, fetchZstd} {
			for from := range 2 {
				req, codec := fetchOf(name, int64(from), patience), codecOf(sent)
				if req.Version = version; version < fetchZstd && codec == records.Zstd {
					codec = records.Uncompressed
				}
				got := c.fetch(req).RecordBatches
				wantRecords(t, recordsOf(t, got), want[from:], from)
				if codecOf(got) != codec || from == 0 && codec != records.Uncompressed && !bytes.Equal(got[batchHeaderBytes:], sent[batchHeaderBytes:]) {
					t.Errorf("%s, version %d, from %d: %d bytes of %s for %d", name, version, from, len(got), codecOf(got), len(sent))
				}
			}
		}
	}
}

// s2Block compresses data with S2's extensions of Snappy.
func s2Block(t *testing.T, data []byte) []byte {
	const streamHeader, chunkHeader = 10, 8
	var stream bytes.Buffer
	w := s2.NewWriter(&stream)
	if err := errors.Join(w.EncodeBuffer(data), w.Close()); err != nil {
		t.Fatal(err)
	}
	return stream.Bytes()[streamHeader+chunkHeader:]
}

func TestBatchesThatConsumersCouldMisreadBecomeRows(t *testing.T) {
	t.Parallel()
	c, compress := startPacking(t), compressors()
	twoParts := func(name string) func(*kmsg.RecordBatch) {
		return func(b *kmsg.RecordBatch) {
			rest := kmsg.RecordBatch{Records: b.Records[5000:]}
			b.Records = b.Records[:5000]
			compress[name](b)
			compress[name](&rest)
			b.Records = append(b.Records, rest.Records...)
		}
	}
	for name, edit := range map[string]func(*kmsg.RecordBatch){
		"offsets":      func(b *kmsg.RecordBatch) { b.Records[len(b.Records)-4] = 0; compress["zstd"](b) },
		"s2":           func(b *kmsg.RecordBatch) { b.Attributes, b.Records = int16(records.Snappy), s2Block(t, b.Records) },
		"gzip-members": twoParts("gzip"),
		"lz4-frames":   twoParts("lz4"),
	} {
		c.createTopic(name)
		wantGroupCode(t, name, c.produce(produceOf(name, -1, batchOf(edit, sampleRecords()...))).ErrorCode, codeNone)
		got := c.fetch(fetchOf(name, 0, time.Second)).RecordBatches
		if wantRecords(t, recordsOf(t, got), sampleRecords(), 0); codecOf(got) != records.Uncompressed {
			t.Errorf("%s was sent on", name)
		}
	}
}
