package kafkaclients

import (
	"bytes"
	wire "encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var recordSteps = []step{produce, produce, produceIdempotently, produceIdempotently, fetch, fetch, listOffsets, listOffsets, deleteRecords, initProducerID}

func newBatch(millis int64, records ...kmsg.Record) kmsg.RecordBatch {
	b := kmsg.RecordBatch{
		Magic: 2, NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1), FirstTimestamp: millis, MaxTimestamp: millis,
		PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.MaxTimestamp = r.AppendTo(b.Records), max(b.MaxTimestamp, millis+r.TimestampDelta64)
	}
	return b
}

func encode(b kmsg.RecordBatch) []byte {
	data := b.AppendTo(nil)
	wire.BigEndian.PutUint32(data[8:], uint32(len(data)-12))
	wire.BigEndian.PutUint32(data[17:], crc32.Checksum(data[21:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

func (s *session) compress(b *kmsg.RecordBatch, codec kgo.CompressionCodec) {
	compressor, err := kgo.DefaultCompressor(codec)
	s.check(err)
	records, used := compressor.Compress(&bytes.Buffer{}, b.Records)
	b.Records, b.Attributes = records, int16(used)
}

func (s *session) millis() int64 { return firstMillis + s.Int64N(100) }

func (s *session) batch(version int16) kmsg.RecordBatch {
	field := func() []byte { return pick(s, nil, []byte{}, []byte("text"), []byte{0, 0xff, byte(s.Int())}) }
	records := make([]kmsg.Record, 1+s.IntN(4))
	for i := range records {
		records[i] = kmsg.Record{Key: field(), Value: field(), TimestampDelta64: int64(i) * (s.Int64N(9) - 4)}
		for range s.IntN(3) {
			records[i].Headers = append(records[i].Headers, kmsg.Header{Key: pick(s, "", "h", "é"), Value: field()})
		}
	}
	b := mostly(s, newBatch(s.millis(), records...), newBatch(-1, records[0]), newBatch(s.millis(), kmsg.Record{Value: bytes.Repeat([]byte("x"), 429+s.IntN(4))}))
	codecs := []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()}
	if version >= 7 {
		codecs = append(codecs, kgo.ZstdCompression())
	}
	if s.IntN(3) == 0 {
		s.compress(&b, pick(s, codecs...))
	}
	return b
}

func (s *session) damagedBatch() []byte {
	b := newBatch(s.millis(), kmsg.Record{Value: []byte("v")})
	switch s.IntN(5) {
	case 0:
		return bytes.Replace(encode(b), []byte("\x02v\x00"), []byte("\x02w\x00"), 1)
	case 1:
		return append(encode(b), encode(b)...)
	case 2:
		b = newBatch(s.millis())
	case 3:
		b.LastOffsetDelta++
	case 4:
		b.Attributes = 0x20 // a control batch
	}
	return encode(b)
}

func (s *session) produceOne(version, acks int16, batch []byte) *kmsg.ProduceResponse {
	name := s.prefix + "a"
	return s.sendProduce(&kmsg.ProduceRequest{Version: version, Acks: acks, Topics: []kmsg.ProduceRequestTopic{
		{Topic: name, TopicID: s.topicID(name), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}})
}

func (s *session) sendProduce(req *kmsg.ProduceRequest) *kmsg.ProduceResponse {
	time.Sleep(2 * time.Millisecond) // so that no two batches get the same append time
	req.TimeoutMillis = waitMillis
	return s.send(req).(*kmsg.ProduceResponse)
}

func produce(s *session) {
	req := &kmsg.ProduceRequest{Version: s.version(kmsg.Produce, 3), Acks: mostly[int16](s, -1, 2)}
	if mostly(s, false, true) {
		p := s.produceOne(req.Version, 1, encode(s.batch(req.Version))).Topics[0].Partitions[0]
		s.until("a batch with acks=1", func() bool { return p.ErrorCode != 0 || s.offset(s.prefix+"a", 0, -1) > p.BaseOffset })
		return
	}
	for _, name := range some(s.topic) {
		t := kmsg.ProduceRequestTopic{Topic: name, TopicID: s.topicID(name)}
		for _, p := range some(s.partition) {
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: mostly(s, encode(s.batch(req.Version)), s.damagedBatch())})
		}
		req.Topics = append(req.Topics, t)
	}
	s.sendProduce(req)
}

// producerState is an idempotent producer of the first partition of topic a.
type producerState struct {
	id     int64
	epoch  int16
	next   int32
	stored []kmsg.RecordBatch
}

func (s *session) newProducer() int64 {
	var resp *kmsg.InitProducerIDResponse
	s.until("a producer ID", func() bool {
		resp = peek[*kmsg.InitProducerIDResponse](s, kmsg.NewPtrInitProducerIDRequest())
		return resp.ErrorCode == 0
	})
	return resp.ProducerID
}

func produceIdempotently(s *session) {
	if s.producer == nil {
		s.producer = &producerState{id: s.newProducer(), epoch: 1}
	}
	p, b, retry := s.producer, s.batch(3), false
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = p.id, p.epoch, p.next
	switch choice := s.IntN(12); {
	case len(p.stored) == 0:
	case choice < 3:
		if b, retry = pick(s, p.stored...), true; b.FirstTimestamp > 0 && s.coin() {
			b.FirstTimestamp, b.MaxTimestamp = b.FirstTimestamp+1, b.MaxTimestamp+1
		}
	case choice == 3:
		b.FirstSequence++
	case choice == 4:
		b.ProducerEpoch, b.FirstSequence = p.epoch+pick[int16](s, -1, 1), pick(s, 0, p.next)
	}
	if resp := s.produceOne(s.version(kmsg.Produce, 3), -1, encode(b)); resp.Topics[0].Partitions[0].ErrorCode == 0 && !retry {
		p.epoch, p.next, p.stored = b.ProducerEpoch, b.FirstSequence+b.NumRecords, append(p.stored, b)
	} else if b.FirstSequence == 0 { // Strandline closes the connection if the error is retriable
		s.reconnect()
	}
}

func initProducerID(s *session) {
	req := kmsg.NewPtrInitProducerIDRequest()
	if s.coin() {
		req.ProducerID, req.ProducerEpoch = s.newProducer(), 0
	}
	s.ask(req)
}

func listOne(version int16, topic string, partition int32, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: version, ReplicaID: -1, TimeoutMillis: waitMillis, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, Timestamp: timestamp, CurrentLeaderEpoch: -1, MaxNumOffsets: 1}}},
	}}
}

func (s *session) offset(topic string, partition int32, timestamp int64) int64 {
	return peek[*kmsg.ListOffsetsResponse](s, listOne(6, topic, partition, timestamp)).Topics[0].Partitions[0].Offset
}

// nearLog returns an offset in a partition, or just outside it.
func (s *session) nearLog(topic string, partition int32) int64 {
	start, end := max(s.offset(topic, partition, -2), 0), max(s.offset(topic, partition, -1), 0)
	return mostly(s, start+s.Int64N(end-start+1), start-1, end+1, -2, math.MaxInt64)
}

func fetchFrom(partition int32, offset int64) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	return p
}

// fetch repeats a request for which a starved Strandline had read only some records in time.
func fetch(s *session) {
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = pick[int8](s, 0, 1), pick[int32](s, 0, 1, 100_000), pick[int32](s, 0, 5)
	if req.Version = s.version(kmsg.Fetch, 0); s.IntN(20) == 0 {
		req.SessionID, req.SessionEpoch = 7, 3
	}
	for _, name := range some(s.topic) {
		p := s.partition()
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name, TopicID: s.topicID(name), Partitions: []kmsg.FetchRequestTopicPartition{fetchFrom(p, s.nearLog(name, p))}})
	}
	s.until("a fetch that is not cut short", func() bool {
		if resp := s.send(req).(*kmsg.FetchResponse); reachesEnds(req, resp) {
			return true
		}
		s.transcript = s.transcript[:len(s.transcript)-1]
		return false
	})
}

func fetchedFrom(req *kmsg.FetchRequest, t kmsg.FetchResponseTopic) int64 {
	i := slices.IndexFunc(req.Topics, func(a kmsg.FetchRequestTopic) bool {
		return req.Version < 13 && a.Topic == t.Topic || req.Version >= 13 && a.TopicID == t.TopicID
	})
	if i < 0 { // its session has the offset
		return 0
	}
	return req.Topics[i].Partitions[0].FetchOffset
}

// reachesEnds takes a reply whose records are decoded.
func reachesEnds(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) bool {
	for _, t := range resp.Topics {
		p := t.Partitions[0]
		if p.ErrorCode == 0 && fetchedFrom(req, t) != p.HighWatermark && !bytes.HasPrefix(p.RecordBatches, fmt.Appendf(nil, "next %d,", p.HighWatermark)) {
			return false
		}
	}
	return true
}

func listOffsets(s *session) {
	version, name, p := s.version(kmsg.ListOffsets, 0), s.topic(), s.partition()
	timestamp := pick[int64](s, -1, -2)
	if version > 0 { // version 0 knew only the times of log files
		timestamp = pick(s, timestamp, s.millis(), s.millis(), -3, pick[int64](s, 0, math.MaxInt64, -4, -5, -6, -7))
	}
	if timestamp == -3 && s.offset(name, p, -2) > 0 {
		s.when = "The largest timestamp, after DeleteRecords"
	}
	req := listOne(version, name, p, timestamp)
	req.IsolationLevel = pick[int8](s, 0, 1)
	req.Topics = append(req.Topics, listOne(version, s.prefix+"d", 0, -1).Topics[:s.IntN(2)]...)
	s.send(req)
}

func (s *session) trim(topic string, partition int32, offset int64) {
	s.ask(&kmsg.DeleteRecordsRequest{TimeoutMillis: waitMillis, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: offset}}},
	}})
}

func deleteRecords(s *session) {
	name, p := s.topic(), s.partition()
	if s.trim(name, p, mostly(s, s.nearLog(name, p), -1)); name == s.prefix+"a" && p == 0 {
		s.producer = nil // Kafka may have forgotten it
	}
}
