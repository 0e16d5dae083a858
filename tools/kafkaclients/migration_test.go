package kafkaclients

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/effort"
)

// migration is the applications' view of a move between clusters.
type migration struct {
	t              *testing.T
	page           *migrationPage
	source, target migrationCluster
	server         *server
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
	stamped    = topicPartition{"stamped", 0}
	drained    = topicPartition{"drained", 0} // all its records are deleted
	large      = topicPartition{"large", 0}
	recent     = topicPartition{"recent", 0}

	// The imports of these fail.
	expired   = topicPartition{"expired", 0}
	recreated = topicPartition{"recreated", 0}
	occupied  = topicPartition{"occupied", 0}
)

func newMigration(t *testing.T) *migration {
	settings := withAuthorizer()
	settings["message.max.bytes"] = "3000000"
	kafka, ours := endpoint{Address: startApache(t, "secret", settings), Password: "secret"}, secured(t, "append,read,admin")
	m := &migration{
		t: t, server: &ours, source: newMigrationCluster(t, kafka), target: newMigrationCluster(t, ours.endpoint),
		written: map[topicPartition][]string{}, consumed: map[groupPartition]int{},
	}
	m.page = openMigrationPage(t, m.readOnlyUser(), m.topicAdmin())
	return m
}

// TestComingFromKafka follows docs/guides/coming-from-kafka.md to Strandline, and mirrormaker.md back.
func TestComingFromKafka(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	m := newMigration(t)
	app := m.startStreams()
	m.fillKafka()
	app.stop()

	m.startImport()
	m.interruptImport()
	m.recoverStoppedTopics()
	app.switchOver()
	m.refuseToFinish()
	m.finishImport()
	m.useImportedTopics()

	m.moveBack()
	if refusal := regexp.MustCompile(`.*(InvalidConfiguration|InvalidRequest|UnsupportedVersion|UnknownServer|Authorization)Exception.*`).FindString(m.page.log("mm2.log")); refusal != "" {
		t.Errorf("MirrorMaker logged: %s", refusal)
	}
	m.verifyFaultyCopies()
}

func (m *migration) fillKafka() {
	c := m.source
	c.create("orders", 3, "retention.ms=86400000", "compression.zstd.level=5", "min.insync.replicas=1", "segment.bytes=2000000", "local.retention.ms=3600000", "leader.replication.throttled.replicas=*")
	c.create("trimmed", 1, "retention.bytes=1000000000", "compression.type=lz4", "max.message.bytes=50000000")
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
	// These offsets precede the first record, or are in an empty partition.
	for _, p := range []topicPartition{trimmed, prices, payments, lateOrders} {
		m.consume("stuck", p, 0)
	}
	m.consume("rewound", orders, len(m.written[orders]))
	m.consume("lagging", idleOrders, 40)

	m.fillUnusualTopics()
	m.fillLedger()
}

func (m *migration) fillUnusualTopics() {
	c := m.source
	c.create(stamped.topic, 1, "message.timestamp.type=LogAppendTime")
	for _, p := range []topicPartition{drained, large, recent, expired, recreated, occupied} {
		c.create(p.topic, 1)
	}
	for _, p := range []topicPartition{stamped, drained, recent, expired, recreated, occupied} {
		m.fill(c, p, 200)
	}
	m.fill(c, stamped, 1) // too small to be compressed
	c.trim(drained, 200)
	c.configure(recent.topic, "message.timestamp.before.max.ms", "3600000") // would refuse its own records
	m.writeLarge(c)
}

// fillLedger has Kafka clean transactions, which leaves empty batches and compressed ones with holes.
func (m *migration) fillLedger() {
	c, ledger := m.source, topicPartition{"ledger", 0}
	c.create(ledger.topic, 1, "cleanup.policy=compact", "segment.ms=60000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0")
	for i, end := range []ending{commits, commits, aborts, commits} {
		j := job{endpoint: c.endpoint, Topic: ledger.topic, Codec: zstd, TransactionalID: fmt.Sprint("ledger", i), Ending: end}
		for key := 0; key < 300; key += max(i, 1) {
			j.Records = append(j.Records, record{Key: fmt.Append(nil, key), Value: fmt.Appendf(nil, "%100d", key*i)})
		}
		must(m.t, franz{}.produce(deadline(m.t), j))
	}
	last := &kgo.Record{Topic: ledger.topic, Key: []byte("last"), Value: []byte("starts a segment"), Timestamp: time.Now().Add(30 * time.Minute)}
	c.await("the last marker", func() error { return wantCount(int(c.end(ledger)), 300+300+150+100+4) })
	must(m.t, c.client.ProduceSync(deadline(m.t), last).FirstErr())
	c.await("Kafka cleans ledger", func() error { return wantCount(len(c.read(ledger)), 301) })
}

func wantCount(got, want int) error {
	if got != want {
		return fmt.Errorf("counted %d, want %d", got, want)
	}
	return nil
}

// fill writes records that are only compared between the clusters.
func (m *migration) fill(c migrationCluster, p topicPartition, n int) {
	must(m.t, c.client.ProduceSync(deadline(m.t), m.records(p, n)...).FirstErr())
}

// writeLarge writes a record that only the Kafka broker's raised default admits.
func (m *migration) writeLarge(c migrationCluster) {
	records := m.records(large, 1)
	records[0].Value = bytes.Repeat([]byte("large"), 400_000)
	m.write(c.open(kgo.ProducerBatchCompression(kgo.NoCompression())), records)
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
	bulky := m.records(trimmed, 10)
	bulky[0].Value = bytes.Repeat([]byte("large"), 400_000)
	updates := m.records(stock, 10)
	for i, r := range updates { // the tombstones delete keys of the previous round
		r.Key = fmt.Append(nil, (len(m.written[stock])+i)%9)
	}
	m.write(m.source.client, slices.Concat(m.records(orders, 300), bulky, updates, m.records(prices, 10)))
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
