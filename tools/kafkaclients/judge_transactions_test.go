package kafkaclients

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionMillis is the longest timeout that Kafka allows by default.
const transactionMillis = 900_000

const transactionalBit = 0x10

// beforeTransactionsV2 has the last versions that clients use without transaction version 2.
var beforeTransactionsV2 = map[kmsg.Key]int16{kmsg.AddPartitionsToTxn: 3, kmsg.EndTxn: 4, kmsg.TxnOffsetCommit: 4}

var transactionSteps = []step{
	initTransactor, addPartitions, addPartitions, addOffsets, addOffsets, produceInTransaction, produceInTransaction, produceInTransaction,
	commitInTransaction, commitInTransaction, endTransaction, endTransaction, readIsolated, readIsolated,
	describeTransactions, listTransactions, describeProducers, commitOffsets, fetchOffsets, fetchOffsets,
}

// transactionScript has two producers, and a group without members or with those of either protocol.
func transactionScript(seed int) script {
	members := [][]step{nil, {joinGroup, syncGroup}, {consumerHeartbeat, consumerHeartbeat}}
	return script{fmt.Sprint("transactions, seed ", seed), func(s *session) {
		// Otherwise Kafka starts a segment for the time of the first marker, and ends its replies there.
		s.create("a", 2, kmsg.CreateTopicsRequestTopicConfig{Name: "segment.ms", Value: new("9000000000000")})
		s.ignoreMarkers()
		s.commit("g", identity{generation: -1})
		s.transactors = [2]transactor{s.newTransactor("t", transactionMillis), s.newTransactor("u", transactionMillis)}
		s.walk(seed, slices.Concat(transactionSteps, members[seed%len(members)]))
	}}
}

// transactor is a transactional producer of topic a.
type transactor struct {
	name  string
	id    int64
	epoch int16
	next  map[int32]int32 // sequences by partition
}

// transactor is now and then one that the coordinator does not know.
func (s *session) transactor() transactor {
	p := pick(s, s.transactors[:]...)
	return mostly(s, p,
		transactor{s.prefix + "unknown", p.id ^ 1<<40, 0, nil}, transactor{p.name, p.id ^ 1<<40, p.epoch, nil},
		transactor{p.name, p.id, p.epoch + 1, nil}, transactor{p.name, p.id, max(p.epoch-1, 0), p.next})
}

// transaction waits until Kafka has written the markers of one that is ending.
func (s *session) transaction(name string) (state kmsg.DescribeTransactionsResponseTransactionState) {
	s.until("the end of a transaction", func() bool {
		state = peek[*kmsg.DescribeTransactionsResponse](s, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}}).TransactionStates[0]
		return !strings.HasPrefix(state.State, "Prepare")
	})
	return state
}

// repeat keeps only the last exchange in the transcript.
func (s *session) repeat(what string, exchange func() (done bool)) {
	before := len(s.transcript)
	s.until(what, func() bool {
		s.transcript = s.transcript[:before]
		return exchange()
	})
}

// verified sends one request at a time. Kafka verifies concurrent ones together, and then chooses
// all their error codes by the version of the first.
func (s *session) verified(req kmsg.Request) kmsg.Response {
	s.broker.verifying.Lock()
	defer s.broker.verifying.Unlock()
	return s.send(req)
}

func (s *session) newTransactor(name string, millis int32) transactor {
	p, _ := s.initialise(5, transactor{name: s.prefix + name, id: -1, epoch: -1}, millis)
	return p
}

func (s *session) initialise(version int16, p transactor, millis int32) (_ transactor, ok bool) {
	var resp *kmsg.InitProducerIDResponse
	req := &kmsg.InitProducerIDRequest{Version: version, TransactionalID: &p.name, TransactionTimeoutMillis: millis, ProducerID: p.id, ProducerEpoch: p.epoch}
	s.repeat("the previous producer's abort", func() bool {
		resp = s.send(req).(*kmsg.InitProducerIDResponse)
		return resp.ErrorCode != kerr.ConcurrentTransactions.Code && resp.ErrorCode != kerr.CoordinatorLoadInProgress.Code
	})
	return transactor{p.name, resp.ProducerID, resp.ProducerEpoch, map[int32]int32{}}, resp.ErrorCode == 0
}

func initTransactor(s *session) {
	p := &s.transactors[s.IntN(2)]
	sent := pick(s, *p, transactor{name: p.name, id: -1, epoch: -1})
	if state := s.transaction(p.name).State; state == "Empty" || state == "CompleteAbort" { // the other states have fixed cases
		sent.epoch = max(sent.epoch+pick[int16](s, 0, 0, -1, 1), -1)
	}
	if next, ok := s.initialise(s.version(kmsg.InitProducerID, 0), sent, mostly[int32](s, transactionMillis, 0, 1<<31-1)); ok && next.epoch != p.epoch {
		*p = next
	}
}

func (s *session) addPartitions(p transactor, topic string, partitions ...int32) {
	s.ask(&kmsg.AddPartitionsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{
		{Topic: s.prefix + topic, Partitions: partitions},
	}})
}

func addPartitions(s *session) {
	s.addPartitions(s.transactor(), mostly(s, "a", "b", "not valid"), some(s.partition)...)
}

func (s *session) addOffsets(p transactor) {
	s.ask(&kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: s.prefix + "g"})
}

func addOffsets(s *session) { s.addOffsets(s.transactor()) }

func (s *session) produceIn(p transactor, version int16, partition int32) {
	b := newBatch(s.millis(), kmsg.Record{Value: fmt.Append(nil, p.epoch, p.next[partition])})
	b.Attributes, b.ProducerID, b.ProducerEpoch, b.FirstSequence = transactionalBit, p.id, p.epoch, p.next[partition]
	resp := s.verified(&kmsg.ProduceRequest{Version: version, TransactionID: &p.name, Acks: -1, TimeoutMillis: waitMillis, Topics: []kmsg.ProduceRequestTopic{
		{Topic: s.prefix + "a", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: encode(b)}}},
	}})
	if resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0 {
		p.next[partition]++
	}
}

func produceInTransaction(s *session) {
	s.produceIn(s.transactor(), min(s.version(kmsg.Produce, 3), 11), s.Int32N(2))
}

func (s *session) commitIn(p transactor, m identity, partitions ...int32) {
	t := kmsg.TxnOffsetCommitRequestTopic{Topic: s.prefix + "a"}
	for _, index := range partitions {
		t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
			Partition: index, Offset: s.Int64N(50), LeaderEpoch: pick[int32](s, -1, 0), Metadata: mostly(s, new("note"), nil),
		})
	}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: s.version(kmsg.TxnOffsetCommit, pick[int16](s, 0, 3)), TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Group: s.prefix + "g", MemberID: m.id, Generation: m.generation, InstanceID: m.instance, Topics: []kmsg.TxnOffsetCommitRequestTopic{t},
	}
	s.verified(req)
	// Strandline closes the connection if offsets of the previous transaction may still arrive. Clients retry.
	if last := len(s.transcript) - 1; s.transcript[last].reply.text == "closed" {
		s.transcript = s.transcript[:last]
		s.verified(req)
	}
}

func commitInTransaction(s *session) { s.commitIn(s.transactor(), s.anyone(), some(s.partition)...) }

func (s *session) end(p transactor, commit bool) {
	s.ask(&kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit})
	s.transaction(p.name)
}

func endTransaction(s *session) { s.end(s.transactor(), s.coin()) }

// read lists a partition's end at both isolation levels, and fetches at one. It repeats a fetch for
// which a starved Strandline had not read the records or the outcomes in time.
func (s *session) read(partition int32, isolation int8) {
	var ends [2]int64
	list, req := listOne(s.version(kmsg.ListOffsets, 2), s.prefix+"a", partition, -1), s.fetchFirst(-1, -1)
	for list.IsolationLevel = range int8(2) {
		ends[list.IsolationLevel] = s.send(list).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
	}
	req.IsolationLevel, req.Topics[0].Partitions[0].Partition = isolation, partition
	s.repeat("a fetch that is not cut short", func() bool {
		p, end := s.send(req).(*kmsg.FetchResponse).Topics[0].Partitions[0], ends[isolation]
		return p.LastStableOffset >= 0 && (end == 0 || bytes.HasPrefix(p.RecordBatches, fmt.Appendf(nil, "next %d,", end)))
	})
}

func readIsolated(s *session) { s.read(s.Int32N(2), pick[int8](s, 0, 1, 1)) }

func describeTransactions(s *session) {
	s.ask(&kmsg.DescribeTransactionsRequest{TransactionalIDs: some(func() string { return mostly(s, s.transactor().name, "") })})
}

func listTransactions(s *session) {
	states, ids := []string{pick(s, "Ongoing", "Empty", "CompleteAbort", "CompleteCommit", "PrepareCommit", "ongoing")}, []int64{s.transactor().id}
	s.ask(&kmsg.ListTransactionsRequest{
		StateFilters: states[:s.IntN(2)], ProducerIDFilters: ids[:s.IntN(2)], DurationFilterMillis: pick[int64](s, -1, -1, transactionMillis),
		TransactionalIDPattern: pick(s, nil, new(""), new(".*t"), new("t"), new("(")),
	})
}

func producersOf(topic string, partition int32) *kmsg.DescribeProducersRequest {
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}}
}

// describeProducers compares those with an open transaction. Kafka describes the others by their markers.
func describeProducers(s *session) {
	req := producersOf(s.topic(), s.partition())
	resp := peek[*kmsg.DescribeProducersResponse](s, req)
	p := &resp.Topics[0].Partitions[0]
	p.ActiveProducers = without(p.ActiveProducers, func(a kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
		return a.CurrentTxnStartOffset < 0
	})
	s.record(req, resp)
}
