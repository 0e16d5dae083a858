package logcopy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/crc32"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

var kgoCodecs = kgo.DefaultDecompressor()

// consume decodes a chunk with kgo.
func consume(c chunk) (fetched []*kgo.Record, rows []row) {
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: c.from}, &kmsg.FetchResponseTopicPartition{RecordBatches: c.data}, kgoCodecs, nil)
	for _, r := range must(p.Records, p.Err) {
		rows = append(rows, row{r.Offset, string(r.Key), string(r.Value)})
	}
	return p.Records, rows
}

func randomLog(rng *rand.Rand, changes int) *fakeLog {
	l := &fakeLog{open: map[int64]int64{}}
	for range changes {
		changeRandomly(rng, l, true)
	}
	return l
}

func TestScanKeepsExactlyTheCommittedRecords(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	l := randomLog(rng, 120)
	for from := range l.stable() {
		whole := from%2 == 0
		c := must(scan(new(l.read(from, rng.IntN(4000), whole)), from))
		want := slices.DeleteFunc(l.committed(), func(r row) bool { return r.offset < from || r.offset >= c.next })
		if _, got := consume(c); !slices.Equal(got, want) || whole && c.stalled() {
			t.Fatalf("offsets %d to %d have %.8v, want %.8v", from, c.next, got, want)
		}
	}
}

// seal corrects the checksum of each complete entry.
func seal(data []byte) []byte {
	for entry, rest, _ := cutEntry(data); entry != nil; entry, rest, _ = cutEntry(rest) {
		if entry[magicAt] < 2 {
			binary.BigEndian.PutUint32(entry[lengthEnd:], crc32.ChecksumIEEE(entry[magicAt:]))
		} else if len(entry) > attributesAt {
			binary.BigEndian.PutUint32(entry[checksumAt:], crc32.Checksum(entry[attributesAt:], castagnoli))
		}
	}
	return data
}

func oldMessage(magic, attributes int8, offset, timestamp int64, value []byte) []byte {
	data := (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Value: value}).AppendTo(nil)
	if magic == 1 {
		data = (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(data[lengthAt:], uint32(len(data)-lengthEnd))
	return seal(data)
}

// oldSet has the offsets 10, 11 and 14.
func oldSet(magic, attributes int8) (set []byte) {
	codec, base := records.Codec(attributes&codecMask), int64(10)
	if magic == 1 && codec != records.Uncompressed {
		base = 0
	}
	for _, i := range []int64{0, 1, 4} {
		set = append(set, oldMessage(magic, 0, base+i, 100+i, []byte{'a' + byte(i)})...)
	}
	if codec == records.Uncompressed {
		return set
	}
	if set = must(compressor.Compress(nil, codec, set)); magic == 0 && codec == records.LZ4 {
		set[6]++
	}
	return oldMessage(magic, attributes, 14, 999, set)
}

func TestOldMessageSetsAreConverted(t *testing.T) {
	after := &fakeLog{end: 15}
	after.put("k", "v")
	for _, test := range []struct {
		magic, attributes int8
		timestamp         int64
	}{{0, 0, -1}, {0, 1, -1}, {0, 3, -1}, {1, 0, 104}, {1, 2, 104}, {1, 3 | appendTimeBit, 999}} {
		p := &kmsg.FetchResponseTopicPartition{LastStableOffset: 16, RecordBatches: append(oldSet(test.magic, test.attributes), after.batches[0].data...)}
		c := must(scan(p, 11))
		fetched, got := consume(c)
		if !slices.Equal(got, []row{{11, "", "b"}, {14, "", "e"}, {15, "k", "v"}}) || c.cleanedEnd != 14 || !bytes.HasSuffix(c.data, after.batches[0].data) {
			t.Fatalf("%+v: got %v", test, got)
		}
		if r := fetched[1]; r.Timestamp.UnixMilli() != test.timestamp || r.Key != nil || int8(c.data[attributesAt+1]) != test.attributes {
			t.Errorf("%+v: got %+v", test, r)
		}
		p.RecordBatches[20]++
		if _, err := scan(p, 11); !errors.Is(err, errChecksum) {
			t.Errorf("%+v: damage returned %v", test, err)
		}
	}
}

func TestDigestsCoverEveryField(t *testing.T) {
	seen := map[digest]bool{digestOf(&batch{kmsg.RecordBatch{Attributes: appendTimeBit}}, &kmsg.Record{}): true}
	for _, r := range []kmsg.Record{
		{},
		{OffsetDelta: 1},
		{TimestampDelta64: 1},
		{Key: []byte{}},
		{Key: []byte{1}},
		{Value: []byte{}},
		{Value: []byte{1}},
		{Headers: []kmsg.Header{{}}},
		{Headers: []kmsg.Header{{Value: []byte{}}}},
		{Headers: []kmsg.Header{{Key: "a"}, {}}},
		{Headers: []kmsg.Header{{}, {Key: "a"}}},
	} {
		d := digestOf(&batch{}, &r)
		if seen[d] {
			t.Errorf("%+v has the digest of another record", r)
		}
		seen[d] = true
	}
}

func FuzzScan(f *testing.F) {
	f.Add(randomLog(rand.New(rand.NewPCG(3, 4)), 20).read(0, 1000, true).RecordBatches, uint8(0))
	for codec := range int8(4) {
		f.Add(oldSet(codec%2, codec), uint8(11))
	}
	f.Fuzz(func(t *testing.T, data []byte, from uint8) {
		p := &kmsg.FetchResponseTopicPartition{LastStableOffset: 1 << 40, RecordBatches: seal(bytes.Clone(data)), AbortedTransactions: []abortedTransaction{{ProducerID: 1}}}
		c, err := scan(p, int64(from))
		if err != nil {
			return
		}
		again, err := scan(&kmsg.FetchResponseTopicPartition{LastStableOffset: c.next, RecordBatches: c.data}, c.from)
		if err != nil || !bytes.Equal(again.data, c.data) || again.next > c.next || c.records > c.next-c.from {
			t.Fatalf("%+v scans as %+v, %v", c, again, err)
		}
		if r := (cursor{limit: noOffset}); r.decode(&c) == nil && int64(len(r.digests)) > c.records {
			t.Fatalf("decoded %d of %d records", len(r.digests), c.records)
		}
	})
}

func TestLargeBatchesShareAFetch(t *testing.T) {
	l := &fakeLog{}
	l.put("k", string(make([]byte, minCursorBytes)))
	source := &fakeSource{t: t, maxBytes: requestBytes, topics: map[string]*fakeTopic{"t": {logs: slices.Repeat([]*fakeLog{l}, 10)}}}
	var calls []*fetchCall
	var fetched int64
	for i := range int32(10) {
		calls = append(calls, &fetchCall{
			route: route{partitionKey: partitionKey{"t", i}}, ctx: t.Context(), query: fetchQuery{bytes: minCursorBytes},
			done: func(c chunk, err error) { fetched += must(c, err).records },
		})
	}
	f := &fetcher{memory: newBudget(requestBytes)}
	for len(calls) > 0 {
		r := newBatcher(nil, 0, f.send).take(0, calls, maxWidth)
		req, ok := newFetchRequest(r).(fetchByName)
		if !ok {
			t.Fatal("a topic without an ID is fetched by ID")
		}
		calls = f.deliver(r, source.fetch(0, req.FetchRequest))
	}
	if fetched != 10 || source.fetches != 2 {
		t.Errorf("%d fetches returned %d records", source.fetches, fetched)
	}
}
