package logcopy

import (
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sort"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

const testMillis = 1_700_000_000_000

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// row is a record. An empty value is null.
type row struct {
	offset     int64
	key, value string
}

type storedBatch struct {
	from, to   int64
	attributes int16
	producer   int64
	rows       []row
	hidden     bool // from consumers
	data       []byte
}

func (s *storedBatch) encode() {
	b := batch{kmsg.RecordBatch{
		FirstOffset: s.from, LastOffsetDelta: int32(s.to - s.from - 1), NumRecords: int32(len(s.rows)),
		Attributes: s.attributes, ProducerID: s.producer, FirstTimestamp: testMillis, MaxTimestamp: testMillis + s.to,
	}}
	for _, r := range s.rows {
		record := records.Record{Key: []byte(r.key), Headers: []records.Header{{Key: "null"}, {Key: "empty", Value: []byte{}}}}
		if r.key == noKey {
			record.Key = nil
		}
		if r.value != "" {
			record.Value = []byte(r.value)
		}
		b.Records = records.AppendWire(b.Records, &record, r.offset, r.offset-s.from)
	}
	s.data = must(b.encode())
}

type abortedRange struct{ producer, first, marker int64 }

// fakeLog is a partition as Kafka stores it.
type fakeLog struct {
	start, end int64
	leader     int32
	epoch      int32
	batches    []*storedBatch
	open       map[int64]int64 // the first offset of each producer's transaction
	aborted    []abortedRange
	lag        int64 // of the high watermark
}

// put appends a batch of alternating keys and values.
func (l *fakeLog) put(pairs ...string) { l.putAs(-1, 0, pairs...) }

// putAs is transactional unless the producer is negative.
func (l *fakeLog) putAs(producer int64, attributes int16, pairs ...string) {
	b := &storedBatch{from: l.end, attributes: attributes, producer: producer, hidden: attributes&controlBit != 0}
	if producer >= 0 {
		b.attributes |= transactionalBit
		if _, begun := l.open[producer]; !begun {
			l.open[producer] = l.end
		}
	}
	for pair := range slices.Chunk(pairs, 2) {
		b.rows, l.end = append(b.rows, row{l.end, pair[0], pair[1]}), l.end+1
	}
	b.to, l.batches = l.end, append(l.batches, b)
	b.encode()
}

func (l *fakeLog) commit(producer int64) {
	l.putAs(producer, controlBit, "\x00\x00\x00\x01", "marker")
	delete(l.open, producer)
}

func (l *fakeLog) abort(producer int64) {
	l.putAs(producer, controlBit, "\x00\x00\x00\x00", "marker")
	l.aborted = append(l.aborted, abortedRange{producer, l.open[producer], l.end - 1})
	for _, b := range l.batches {
		b.hidden = b.hidden || b.producer == producer && b.from >= l.open[producer]
	}
	delete(l.open, producer)
}

func (l *fakeLog) stable() int64 {
	stable := l.end - l.lag
	for _, first := range l.open {
		stable = min(stable, first)
	}
	return stable
}

func (l *fakeLog) committed() (rows []row) {
	for _, b := range l.batches {
		if !b.hidden && b.from < l.stable() {
			rows = append(rows, b.rows...)
		}
	}
	return slices.DeleteFunc(rows, func(r row) bool { return r.offset < l.start })
}

// clean compacts the log, and keeps no empty batches.
func (l *fakeLog) clean(removeTombstones bool) {
	last := map[string]int64{}
	for _, r := range l.committed() {
		last[r.key] = r.offset
	}
	l.batches = slices.DeleteFunc(l.batches, func(b *storedBatch) bool {
		if !b.hidden && b.from < l.stable() {
			b.rows = slices.DeleteFunc(b.rows, func(r row) bool { return r.offset < last[r.key] || removeTombstones && r.value == "" })
			b.encode()
		}
		return len(b.rows) == 0
	})
}

// keepLastOffset restores an empty last batch, which Kafka 4's cleaner keeps.
func (l *fakeLog) keepLastOffset() {
	b := &storedBatch{from: l.end - 1, to: l.end, producer: -1}
	b.encode()
	l.batches = append(l.batches, b)
}

func (l *fakeLog) truncate(end int64) {
	l.batches = slices.DeleteFunc(l.batches, func(b *storedBatch) bool { return b.to > end })
	l.end, l.epoch = end, l.epoch+1
}

// read cuts the last batch at the limit, as Kafka does.
func (l *fakeLog) read(offset int64, limit int, atLeastOne bool) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	if offset < l.start || offset > l.end {
		p.ErrorCode = kerr.OffsetOutOfRange.Code
		return p
	}
	p.LogStartOffset, p.LastStableOffset, p.HighWatermark = l.start, l.stable(), l.end-l.lag
	for i, b := range l.batches[sort.Search(len(l.batches), func(i int) bool { return l.batches[i].to > offset }):] {
		if i == 0 && atLeastOne {
			limit = max(limit, len(b.data))
		}
		if b.from >= p.LastStableOffset || len(p.RecordBatches) >= limit {
			break
		}
		p.RecordBatches = append(p.RecordBatches, b.data[:min(len(b.data), limit-len(p.RecordBatches))]...)
	}
	for _, a := range l.aborted {
		if a.marker >= offset {
			p.AbortedTransactions = append(p.AbortedTransactions, abortedTransaction{ProducerID: a.producer, FirstOffset: a.first})
		}
	}
	return p
}

type fakeTopic struct {
	id   [16]byte
	logs []*fakeLog
}

// fakeSource is a Kafka cluster that serves only the requests that change nothing.
type fakeSource struct {
	t         testing.TB
	addresses []string

	sync.Mutex
	topics   map[string]*fakeTopic
	versions map[kmsg.Key]int16
	maxBytes int                       // of a response
	onFetch  func(*kmsg.FetchResponse) // may change it
	fetches  int
	lowest   int64 // fetched offset
}

var (
	kafka2 = map[kmsg.Key]int16{kmsg.Fetch: 10, kmsg.ListOffsets: 4, kmsg.Metadata: 7}
	kafka4 = map[kmsg.Key]int16{kmsg.Fetch: 17, kmsg.ListOffsets: 10, kmsg.Metadata: 12}
)

func startSource(t testing.TB, brokers int) *fakeSource {
	s := &fakeSource{t: t, topics: map[string]*fakeTopic{}, versions: kafka4, maxBytes: requestBytes}
	s.Lock()
	defer s.Unlock()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for broker := range int32(brokers) {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		t.Cleanup(func() { _ = l.Close() })
		s.addresses = append(s.addresses, l.Addr().String())
		running.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				running.Go(func() { s.serve(broker, conn) })
			}
		})
	}
	return s
}

func (s *fakeSource) locked(change func()) {
	s.Lock()
	defer s.Unlock()
	change()
}

func (s *fakeSource) serve(broker int32, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		r := kbin.Reader{Src: make([]byte, size)}
		if _, err := io.ReadFull(conn, r.Src); err != nil {
			return
		}
		req := kmsg.RequestForKey(r.Int16())
		req.SetVersion(r.Int16())
		out := kbin.AppendInt32(make([]byte, 4), r.Int32())
		if r.NullableString(); req.IsFlexible() {
			if kmsg.SkipTags(&r); req.Key() != kmsg.ApiVersions.Int16() {
				out = append(out, 0)
			}
		}
		if err := req.ReadFrom(r.Src); err != nil {
			s.t.Error(err)
		}
		resp := s.handle(broker, req)
		resp.SetVersion(req.GetVersion())
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		_, _ = conn.Write(out) // the next read fails too
	}
}

func (s *fakeSource) handle(broker int32, req kmsg.Request) kmsg.Response {
	s.Lock()
	defer s.Unlock()
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		resp := kmsg.NewPtrApiVersionsResponse()
		for key, version := range s.versions {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
		return resp
	case *kmsg.MetadataRequest:
		return s.metadata(req)
	case *kmsg.ListOffsetsRequest:
		return s.listOffsets(broker, req)
	case *kmsg.FetchRequest:
		return s.fetch(broker, req)
	}
	s.t.Errorf("the source got a %T", req)
	return req.ResponseKind()
}

func (s *fakeSource) metadata(req *kmsg.MetadataRequest) kmsg.Response {
	if req.AllowAutoTopicCreation {
		s.t.Error("the request may create a topic in the source")
	}
	resp := kmsg.NewPtrMetadataResponse()
	for i, address := range s.addresses {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(i), Host: "127.0.0.1", Port: int32(netip.MustParseAddrPort(address).Port())})
	}
	for _, wanted := range req.Topics {
		out := kmsg.MetadataResponseTopic{Topic: wanted.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		if t := s.topics[*wanted.Topic]; t != nil {
			out.TopicID, out.ErrorCode = t.id, 0
			for i, l := range t.logs {
				out.Partitions = append(out.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: l.leader, LeaderEpoch: l.epoch})
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *fakeSource) find(r route) (*fakeLog, int16) {
	for name, t := range s.topics {
		switch {
		case name != r.topic && t.id != r.id:
		case t.logs[r.index].leader != r.broker:
			return nil, kerr.NotLeaderForPartition.Code
		case r.epoch >= 0 && t.logs[r.index].epoch != r.epoch:
			return nil, kerr.FencedLeaderEpoch.Code
		default:
			return t.logs[r.index], 0
		}
	}
	return nil, kerr.UnknownTopicOrPartition.Code
}

func (s *fakeSource) listOffsets(broker int32, req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range req.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, code := s.find(route{partitionKey{t.Topic, p.Partition}, noID, broker, p.CurrentLeaderEpoch})
			part := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: code}
			if l != nil {
				part.Offset = map[int64]int64{earliest: l.start, latest: l.stable()}[p.Timestamp]
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *fakeSource) fetch(broker int32, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	if req.IsolationLevel != readCommitted || req.ReplicaID != -1 {
		s.t.Error("the fetch is not that of a read_committed consumer")
	}
	resp, size := kmsg.NewPtrFetchResponse(), 0
	for _, t := range req.Topics {
		out := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			l, code := s.find(route{partitionKey{t.Topic, p.Partition}, t.TopicID, broker, p.CurrentLeaderEpoch})
			part := kmsg.FetchResponseTopicPartition{ErrorCode: code}
			if l != nil {
				part = l.read(p.FetchOffset, min(int(p.PartitionMaxBytes), s.maxBytes-size), size == 0)
			}
			part.Partition, size, s.lowest = p.Partition, size+len(part.RecordBatches), min(s.lowest, p.FetchOffset)
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if s.fetches++; s.onFetch != nil {
		s.onFetch(resp)
	}
	return resp
}

// noKey is the key of a row whose record has a null key.
const noKey = "(null)"
