package kafka

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func sampleRecords() []kmsg.Record {
	return []kmsg.Record{
		{Key: []byte("k"), Value: bytes.Repeat([]byte("value"), 20_000), Headers: []kmsg.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}, {Key: "", Value: []byte{}}}},
		{TimestampDelta64: 5},
		{TimestampDelta64: -5, Key: []byte{}, Value: []byte{}},
	}
}

// compressors edit a batch into each codec and framing.
func compressors() map[string]func(*kmsg.RecordBatch) {
	stream := func(c records.Codec, open func(io.Writer) io.WriteCloser) func(*kmsg.RecordBatch) {
		return func(b *kmsg.RecordBatch) {
			var out bytes.Buffer
			w := open(&out)
			must(w.Write(b.Records))
			must(0, w.Close())
			b.Attributes, b.Records = int16(c), out.Bytes()
		}
	}
	return map[string]func(*kmsg.RecordBatch){
		"gzip": stream(records.Gzip, func(w io.Writer) io.WriteCloser { return must(gzip.NewWriterLevel(w, gzip.BestSpeed)) }),
		"lz4":  stream(records.LZ4, func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) }),
		"zstd": stream(records.Zstd, func(w io.Writer) io.WriteCloser { return must(zstd.NewWriter(w)) }),
		"snappy": func(b *kmsg.RecordBatch) {
			b.Attributes, b.Records = int16(records.Snappy), snappy.Encode(nil, b.Records)
		},
		"xerial": func(b *kmsg.RecordBatch) {
			b.Attributes, b.Records = int16(records.Snappy), xerial.Encode(nil, b.Records)
		},
	}
}

func decodeBatch(d *records.Decompressor, data []byte) ([]topic.Record, error) {
	if err := checkFraming(data); err != nil {
		return nil, err
	}
	b, err := parseBatch(data, true)
	if err == nil && b.codec != records.Uncompressed {
		err = b.decompress(d, nil)
	}
	if err == nil {
		_, err = b.measure(maxDecodedBytes)
	}
	if err != nil {
		return nil, err
	}
	return b.decode(new(batchMemory)), nil
}

func encodeBatch(decoded []topic.Record) []byte {
	var b fetchedBatch
	for i := range decoded {
		b.add(&decoded[i])
	}
	return b.finish()
}

func wantRecords(t testing.TB, got, want []kmsg.Record, firstOffset int) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d records, want %d", len(got), len(want))
	}
	for i, w := range want {
		g := got[i]
		if int(g.OffsetDelta) != firstOffset+i || g.TimestampDelta64 != testMillis+w.TimestampDelta64 ||
			!reflect.DeepEqual([][]byte{g.Key, g.Value}, [][]byte{w.Key, w.Value}) || len(g.Headers)+len(w.Headers) > 0 && !reflect.DeepEqual(g.Headers, w.Headers) {
			t.Errorf("record %d differs: offset %d, time %d, key %#v, %d value bytes, headers %#v", i, g.OffsetDelta, g.TimestampDelta64, g.Key, len(g.Value), g.Headers)
		}
	}
}

func TestBatchCodecs(t *testing.T) {
	t.Parallel()
	d := records.Decompressor{Limit: usualBatchBytes}
	for name, compress := range compressors() {
		// The failures come first, because the next batch reuses their decoder.
		bomb := batchOf(compress, kmsg.Record{Value: make([]byte, usualBatchBytes)})
		if _, err := decodeBatch(&d, bomb); errorCode(err) != codeMessageTooLarge {
			t.Errorf("%s: a batch that decompresses beyond the limit: %v", name, err)
		}
		truncated := batchOf(func(b *kmsg.RecordBatch) { compress(b); b.Records = b.Records[:len(b.Records)/2] }, sampleRecords()...)
		if _, err := decodeBatch(&d, truncated); errorCode(err) != codeInvalidRecord {
			t.Errorf("%s: truncated data: %v", name, err)
		}
		decoded, err := decodeBatch(&d, batchOf(compress, sampleRecords()...))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for i := range decoded {
			decoded[i].Offset = int64(7 + i)
		}
		wantRecords(t, recordsOf(t, encodeBatch(decoded)), sampleRecords(), 7)
	}
}

func TestBatchRefusals(t *testing.T) {
	t.Parallel()
	edited := func(edit func(*kmsg.RecordBatch)) []byte { return batchOf(edit, kmsg.Record{Value: []byte("v")}) }
	valid := edited(nil)
	for name, c := range map[string]struct {
		data []byte
		code int16
	}{
		"null":           {nil, codeInvalidRecord},
		"truncated":      {valid[:len(valid)-1], codeInvalidRecord},
		"checksum":       {append(slices.Clone(valid[:len(valid)-1]), 9), codeCorruptMessage},
		"two batches":    {slices.Concat(valid, valid), codeInvalidRecord},
		"old format":     {edited(func(b *kmsg.RecordBatch) { b.Magic = 1 }), codeInvalidRecord},
		"control":        {edited(func(b *kmsg.RecordBatch) { b.Attributes = controlBit | transactionalBit }), codeInvalidRecord},
		"codec":          {edited(func(b *kmsg.RecordBatch) { b.Attributes = 5 }), codeUnsupportedCompressionType},
		"empty":          {batchOf(nil), codeInvalidRecord},
		"record count":   {edited(func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = math.MaxInt32, math.MaxInt32-1 }), codeInvalidRecord},
		"header count":   {edited(func(b *kmsg.RecordBatch) { b.Records = binary.AppendVarint([]byte{20, 0, 0, 0, 1, 1}, math.MaxInt32) }), codeInvalidRecord},
		"trailing bytes": {edited(func(b *kmsg.RecordBatch) { b.Records = append(b.Records, 0) }), codeInvalidRecord},
		"base offset":    {edited(func(b *kmsg.RecordBatch) { b.FirstOffset = 7 }), codeInvalidRecord},
		"many headers":   {batchOf(nil, kmsg.Record{Headers: make([]kmsg.Header, maxDecodedBytes/headerBytes)}), codeMessageTooLarge},
	} {
		if _, err := decodeBatch(&records.Decompressor{}, c.data); errorCode(err) != c.code {
			t.Errorf("%s: got code %d (%v), want %d", name, errorCode(err), err, c.code)
		}
	}
}

func TestZstdWindowOfLevel22(t *testing.T) {
	t.Parallel()
	batch := batchOf(func(b *kmsg.RecordBatch) { // a window of 128 MiB, and one raw block
		b.Attributes, b.Records = int16(records.Zstd), slices.Concat([]byte("\x28\xb5\x2f\xfd"), []byte{0, 17 << 3, byte(len(b.Records))<<3 | 1, 0, 0}, b.Records)
	}, kmsg.Record{Value: []byte("v")})
	if decoded, err := decodeBatch(&records.Decompressor{Limit: 1 << 20}, batch); err != nil || string(decoded[0].Value) != "v" {
		t.Errorf("%+v, %v", decoded, err)
	}
}

// FuzzBatch repairs the length and checksum, so that mutations reach the codecs and records.
func FuzzBatch(f *testing.F) {
	small := sampleRecords()
	small[0].Value = small[0].Value[:50]
	f.Add(batchOf(nil, small...))
	f.Add(batchOf(nil, stampedRecords(oddTimestamps)...))
	for _, compress := range compressors() {
		f.Add(batchOf(compress, small...))
	}
	d := records.Decompressor{Limit: usualBatchBytes}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := decodeBatch(&d, data); err != nil && len(data) >= batchHeaderBytes {
			data = sealBatch(slices.Clone(data))
		}
		decoded, err := decodeBatch(&d, data)
		if err != nil {
			if errorCode(err) == codeUnknownServerError {
				t.Fatalf("an error without a code: %v", err)
			}
			return
		}
		for i := range decoded {
			decoded[i].Offset = int64(i)
		}
		again, err := decodeBatches(encodeBatch(decoded))
		if err != nil || !slices.EqualFunc(decoded, again, func(a, b topic.Record) bool { return a.SameContent(&b) && a.Timestamp() == b.Timestamp() }) {
			t.Fatalf("the records changed in a round trip: %v", err)
		}
	})
}

func TestGapMarkerIsACommitMarker(t *testing.T) {
	t.Parallel()
	var marker fetchedBatch
	marker.addMarker(topic.LossGap, time.UnixMilli(7))
	var b kmsg.RecordBatch
	var r kmsg.Record
	var key kmsg.ControlRecordKey
	if b.ReadFrom(marker.finish()) != nil || r.ReadFrom(b.Records) != nil || key.ReadFrom(r.Key) != nil {
		t.Fatalf("cannot decode %x", marker.data)
	}
	if b.FirstOffset != topic.LossGap || b.LastOffsetDelta != 0 || b.Attributes != 0x30 || b.ProducerID != -1 || key.Type != kmsg.ControlRecordKeyTypeCommit {
		t.Errorf("%+v with the key %+v", b, key)
	}
}
