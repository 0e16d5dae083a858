package kafkaclients

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// migration is the applications' view of a move between clusters.
type migration struct {
	t              *testing.T
	page           *migrationPage
	source, target migrationCluster
	serial         int
	// written has the committed records, which all differ.
	written map[topicPartition][]string
	// consumed counts those that each group has read.
	consumed map[groupPartition]int
}

type groupPartition struct {
	group string
	topicPartition
}

var (
	orders     = topicPartition{"orders", 0}
	idleOrders = topicPartition{"orders", 1} // written only before the switch
	lateOrders = topicPartition{"orders", 2} // written only after it
	trimmed    = topicPartition{"trimmed", 0}
	prices     = topicPartition{"prices", 0}
	stock      = topicPartition{"stock", 0} // compacted, but not cleaned yet
	payments   = topicPartition{"payments", 0}
)

// TestComingFromKafka follows docs/guides/coming-from-kafka.md to Strandline and back.
func TestComingFromKafka(t *testing.T) {
	t.Parallel()
	kafka, ours := endpoint{Address: startApache(t, "secret"), Password: "secret"}, secured(t, "append,read,admin")
	m := &migration{
		t: t, page: openMigrationPage(t, kafka, ours.endpoint), source: newMigrationCluster(t, kafka), target: newMigrationCluster(t, ours.endpoint),
		written: map[topicPartition][]string{}, consumed: map[groupPartition]int{},
	}
	m.fillKafka()
	m.moveIn()
	m.source, m.target = m.target, m.source
	m.moveBack()
	if refusal := regexp.MustCompile(`.*(InvalidConfiguration|InvalidRequest|UnsupportedVersion|UnknownServer|Authorization)Exception.*`).FindString(m.page.log()); refusal != "" {
		t.Errorf("MirrorMaker logged: %s", refusal)
	}
	m.verifyFaultyCopies()
}

func (m *migration) fillKafka() {
	c := m.source
	c.create("orders", 3, "retention.ms=86400000", "compression.zstd.level=5", "min.insync.replicas=1", "segment.bytes=2000000", "local.retention.ms=3600000", "leader.replication.throttled.replicas=*")
	c.create("trimmed", 1, "retention.bytes=1000", "compression.type=lz4", "max.message.bytes=50000000")
	c.create("prices", 1, "cleanup.policy=compact", "segment.ms=60000", "min.cleanable.dirty.ratio=0")
	c.create("stock", 1, "cleanup.policy=compact", "min.compaction.lag.ms=86400000")
	c.create("payments", 1)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		m.write(c.open(kgo.ProducerBatchCompression(codec)), slices.Concat(m.records(orders, 200), m.records(idleOrders, 20)))
	}
	m.write(c.client, m.records(trimmed, 50))
	c.trim(trimmed, 30)
	m.written[trimmed] = m.written[trimmed][30:]

	// Kafka starts a segment for the later timestamp, and then removes the first ten values.
	old, latest := m.records(prices, 10), m.records(prices, 10)
	for i := range old {
		old[i].Key = latest[i].Key
	}
	m.write(c.client, append(old, latest...))
	m.serial += 100_000
	m.write(c.client, m.records(prices, 1))
	m.written[prices] = m.written[prices][10:]
	c.await("Kafka cleans prices", func() error { return m.compare(prices, c.read(prices)) })

	m.traffic()
	// MirrorMaker cannot translate these offsets, which precede the first record or are in an empty partition.
	for _, p := range []topicPartition{trimmed, prices, payments, lateOrders} {
		m.consume("stuck", p, 0)
	}
	m.consume("rewound", orders, len(m.written[orders]))
	m.consume("lagging", idleOrders, 40)

	c.create("recent", 2)
	m.target.create("recent", 1) // as if on first use, after a refused config
	m.write(c.client, m.records(topicPartition{"recent", 1}, 5))
	c.configure("recent", "message.timestamp.before.max.ms", "3600000") // would refuse the copies
}

func (m *migration) moveIn() {
	m.page.run(m.page.start, 0)
	m.awaitCopy()
	m.page.run(m.page.check, 0, "trimmed-0: group stuck could skip", "payments: retention.ms is 604800000 in kafka and -1", "retention.bytes is 1000 in kafka and -1")
	m.source.configure("orders", "retention.ms", "172800000")
	m.traffic()
	m.awaitCopy()
	m.target.awaitConfig("orders", "retention.ms", "172800000")
	m.target.awaitConfig("orders", "compression.zstd.level", "5")
	m.target.awaitConfig("prices", "cleanup.policy", "compact")
	for _, group := range []string{"current", "lagging"} {
		m.checkGroup(groupPartition{group, orders}, false) // as MirrorMaker translated it
	}
	m.consume("rewound", orders, 500)
	m.page.run(m.page.finish+" --wait 0s", 1, "PROBLEM MirrorMaker")
	m.switchClients()
	m.page.run(m.page.finish, 1, "already finished")
}

func (m *migration) moveBack() {
	ends, old := map[topicPartition]int64{}, map[string]bool{}
	for p, records := range m.written {
		ends[p] = m.target.end(p)
		for _, r := range records {
			old[r] = true
		}
	}
	added := topicPartition{"added", 0}
	m.source.create(added.topic, 1)
	m.write(m.source.client, slices.Concat(m.records(added, 10), m.records(lateOrders, 10)))
	m.traffic()
	m.consume("new", added, 4)
	m.consume("new", orders, len(m.written[orders]))
	m.consume("lagging", idleOrders, 70)
	m.consume("rewound", orders, 100)
	m.page.run(m.page.reverse, 0)
	m.awaitCopy()
	m.traffic()
	m.consume("new", orders, len(m.written[orders]))
	m.awaitCopy()
	m.checkGroup(groupPartition{"new", orders}, false)
	m.switchClients()
	for p, end := range ends {
		if slices.ContainsFunc(m.target.read(p), func(r *kgo.Record) bool { return r.Offset >= end && old[fingerprint(r)] }) {
			m.t.Errorf("an old record of %v was copied back", p)
		}
	}
}

func (m *migration) switchClients() {
	m.page.run(m.page.stopAndFinish, 0)
	for p := range m.written {
		must(m.t, m.compare(p, m.target.read(p)))
	}
	for g := range m.consumed {
		m.checkGroup(g, true)
	}
}

// records are older than any topic's retention. Some have null or empty fields.
func (m *migration) records(p topicPartition, n int) (records []*kgo.Record) {
	for i := range n {
		m.serial++
		r := &kgo.Record{
			Topic: p.topic, Partition: p.index, Timestamp: time.UnixMilli(1_600_000_000_000 + int64(m.serial^1)),
			Key: fmt.Append(nil, "key", m.serial), Value: fmt.Appendf(nil, "\xff%100d", m.serial),
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0, 255}}, {Key: "h"}, {Key: "empty", Value: []byte{}}},
		}
		switch {
		case i%7 == 1:
			r.Value = nil
		case i%7 == 2:
			r.Value, r.Headers = []byte{}, nil
		case i%7 == 3 && p != prices && p != stock:
			r.Key = nil
		}
		records = append(records, r)
	}
	return records
}

func fingerprint(r *kgo.Record) string {
	return fmt.Sprintf("%d %#v %t %.8x %#v", r.Timestamp.UnixMilli(), r.Key, r.Value == nil, sha256.Sum256(r.Value), r.Headers)
}

func (m *migration) write(producer *kgo.Client, records []*kgo.Record) {
	must(m.t, producer.ProduceSync(deadline(m.t), records...).FirstErr())
	for _, r := range records {
		p := topicPartition{r.Topic, r.Partition}
		m.written[p] = append(m.written[p], fingerprint(r))
	}
}

// traffic writes records and transactions to the source, and advances two groups there.
func (m *migration) traffic() {
	large := m.records(trimmed, 10)
	large[0].Value = bytes.Repeat([]byte("large"), 400_000)
	updates := m.records(stock, 10)
	for i, r := range updates { // the tombstones delete keys of the previous round
		r.Key = fmt.Append(nil, (len(m.written[stock])+i)%9)
	}
	m.write(m.source.client, slices.Concat(m.records(orders, 300), large, updates, m.records(prices, 10)))
	producer := m.source.open(kgo.TransactionalID("till"), kgo.TransactionTimeout(patience))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		before := m.written[payments]
		must(m.t, producer.BeginTransaction())
		m.write(producer, m.records(payments, 10))
		if must(m.t, producer.EndTransaction(deadline(m.t), commit)); !commit {
			m.written[payments] = before
		}
	}
	for _, p := range []topicPartition{orders, trimmed, prices, stock, payments} {
		m.consume("current", p, len(m.written[p]))
		m.consume("lagging", p, len(m.written[p])-7)
	}
}

// consume commits the offset after the first n records.
func (m *migration) consume(group string, p topicPartition, n int) {
	offset := int64(0)
	if n > 0 {
		offset = withoutRepeats(m.source.read(p))[n-1].Offset + 1
	}
	m.source.commit(group, p, offset)
	m.consumed[groupPartition{group, p}] = n
}

// withoutRepeats drops the records that MirrorMaker copied again after restarting a task.
func withoutRepeats(records []*kgo.Record) (first []*kgo.Record) {
	seen := map[string]bool{}
	for _, r := range records {
		if f := fingerprint(r); !seen[f] {
			first, seen[f] = append(first, r), true
		}
	}
	return first
}

func (m *migration) compare(p topicPartition, records []*kgo.Record) error {
	got, want := withoutRepeats(records), m.written[p]
	for i := range min(len(got), len(want)) {
		if fingerprint(got[i]) != want[i] {
			return fmt.Errorf("record %d of %v is %s, want %s", i, p, fingerprint(got[i]), want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%v has %d records, want %d", p, len(got), len(want))
	}
	return nil
}

func (m *migration) awaitCopy() {
	for p := range m.written {
		m.target.await("the copy", func() error { return m.compare(p, m.target.read(p)) })
	}
}

// checkGroup requires that a group skips no record in the target, and with exact that it repeats none.
func (m *migration) checkGroup(g groupPartition, exact bool) {
	offset, records := m.target.committed(g.group, g.topicPartition), m.target.read(g.topicPartition)
	passed := len(slices.DeleteFunc(withoutRepeats(records), func(r *kgo.Record) bool { return r.Offset >= offset }))
	exact = exact && len(m.source.read(g.topicPartition)) == len(m.written[g.topicPartition])
	if passed > m.consumed[g] || exact && passed < m.consumed[g] || offset > m.target.end(g.topicPartition) {
		m.t.Errorf("%v has read %d records, but resumes after %d, at offset %d", g, m.consumed[g], passed, offset)
	}
}

// faultyCopies have records of the form KEY, VALUE, HEADER, TIME, with one character each. The value - is null.
// The records before a | are deleted.
var faultyCopies = []struct{ policy, original, copy, problem string }{
	{"delete", "a1h0 b1h0", "a1h0", "offset 1 is missing"},
	{"delete", "a1h0 b1h0 c1h0", "a1h0 c1h0 c1h0", "offset 1 is missing"},
	{"delete", "a1h0 b1h0", "b1h0", "offset 0 is missing"},
	{"delete", "a1h0 b1h0", "b1h0 a1h0", "offset 1 is missing"},
	{"delete", "a1h0 a1h0", "a1h0", "offset 1 is missing"},
	{"delete", "a1h0", "b1h0 a2h0 a1i0 a1h1", "offset 0 is missing"},
	{"delete", "a1h0", "a1h0 b1h0", "offset 1 is only in"},
	{"delete", "b1h0 c1h1 d1h2", "a1h0 b1h0 c1h1 b1h0 c1h1 d1h2 d1h2", ""},
	{"delete", "a1h0 b1h0", "a1h0 | b1h0", ""},
	{"delete", "a1h0 b1h0 c1h0", "a1h0 | b1h0", "offset 2 is missing"},
	{"delete retention.ms=-1", "a1h0 b1h0", "a1h0 | b1h0", "offset 0 is missing"},
	{"delete message.timestamp.type=LogAppendTime", "a1h0 b1h0", "a1h0 b1h0", ""},
	{"compact,delete", "a1h0", "a1h0 |", ""},
	{"compact", "a1h0 a-h0", "a1h0", "offset 1 is missing"},
	{"compact", "a1h0 b1h0", "a1h0", "offset 1 is missing"},
	{"compact", "a1h0 a2h0", "a2h0 a1h0", "offset 1 is missing"},
	{"compact", "b1h0", "a1h0 b1h0", "offset 0 is only in"},
	{"compact", "a1h0 b1h0 b-h0 a2h0 c2h0", "c1h0 a2h0 c2h0", ""},
	{"compact,delete retention.ms=-1", "b1h0", "a1h0 b1h0", ""},
	{"compact,delete retention.ms=-1", "a1h0 b1h0", "b1h0", "offset 0 is missing"},
}

// verifyFaultyCopies writes both clusters itself, and requires that finish reports exactly the faults and sets no offset.
func (m *migration) verifyFaultyCopies() {
	problems := []string{"absent: does not exist", "narrow: has 2 partitions", "payments-0: has an open transaction", "group busy: is still active", "orders-1: kafka has deleted"}
	for i, c := range faultyCopies {
		topic := fmt.Sprint("case", i)
		for cluster, words := range map[migrationCluster]string{m.source: c.original, m.target: c.copy} {
			cluster.create(topic, 1, strings.Fields("cleanup.policy="+c.policy)...)
			var records []*kgo.Record
			for w := range bytes.FieldsSeq([]byte(strings.ReplaceAll(words, "|", ""))) {
				r := &kgo.Record{Topic: topic, Key: w[:1], Headers: []kgo.RecordHeader{{Key: "h", Value: w[2:3]}}, Timestamp: time.UnixMilli(int64(w[3]))}
				if records = append(records, r); w[1] != '-' {
					r.Value = w[1:2]
				}
			}
			must(m.t, cluster.client.ProduceSync(deadline(m.t), records...).FirstErr())
		}
		if n := slices.Index(strings.Fields(c.copy), "|"); n > 0 {
			m.target.trim(topicPartition{topic, 0}, int64(n))
		}
		if c.problem != "" {
			problems = append(problems, topic+"-0: the record at "+c.problem)
		}
	}
	m.source.create("absent", 1)
	m.source.create("narrow", 2)
	m.target.create("narrow", 1)
	m.target.trim(idleOrders, 80)
	must(m.t, franz{}.produce(deadline(m.t), job{endpoint: m.source.endpoint, Topic: payments.topic, Records: numbered(1), TransactionalID: "open", Ending: staysOpen}))
	m.consume("busy", orders, 0)
	must(m.t, m.source.open(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics(orders.topic), kgo.DisableAutoCommit()).PollFetches(deadline(m.t)).Err())
	m.source.commit("current", orders, 0)
	m.target.commit("trial", orders, 5)
	problems = append(problems, "group trial has an offset only in kafka")

	output := m.page.run("sed -i.bak /finished/d mm2.properties.verified\n"+m.page.finish, 1, problems...)
	if n := strings.Count(output, "PROBLEM"); n != len(problems) {
		m.t.Errorf("finish reported %d problems, want %d", n, len(problems))
	}
	m.checkGroup(groupPartition{"current", orders}, true)
}
