package kafkaclients

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/child"
)

// exitInUse is the exit code of --finish while applications use the source.
const exitInUse = 5

// readOnlyUser has the rights in Kafka that the page lists, so the importer cannot write there.
func (m *migration) readOnlyUser() endpoint {
	e := endpoint{Address: m.source.Address, Mechanism: scram512, User: "importer", Password: "secret"}
	permit(m.t, m.source.endpoint, e.User,
		onName(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*"),
		onName(kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, "*"),
		onName(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "*"),
		onName(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
	putUser(m.t, m.source.endpoint, e)
	return e
}

// topicAdmin has the rights in Strandline that the page lists.
func (m *migration) topicAdmin() endpoint {
	e := endpoint{Address: m.target.Address, CA: m.target.CA, Mechanism: scram256, User: "mover", Password: "secret"}
	permit(m.t, m.target.endpoint, e.User, onName(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "*"), onName(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "*"))
	putUser(m.t, m.target.endpoint, e)
	return e
}

func (m *migration) startImport() {
	m.page.run(m.page.dryRun, 0, "orders", "max.message.bytes=3000000", "1.9 MiB")
	m.page.run("strandline topics import --from strandline.properties --to "+m.source.superuserFile(), 2, "--to")
	if created := m.target.partitions(); len(created) > 0 {
		m.t.Fatalf("the dry run created %v", created)
	}
	m.target.create(orders.topic, 1) // as a topic manager would, but with too few partitions
	m.target.create(occupied.topic, 1)
	m.fill(m.target, occupied, 1)

	m.page.startImporter("first")
	m.page.awaitLog("first.log", "occupied.*records")
	m.page.awaitLog("first.log", "Caught up")
	if end := m.target.end(occupied); end != 1 {
		m.t.Errorf("a topic with a record of its own now ends at %d", end)
	}
	m.requireSame(orders.topic, payments.topic, expired.topic, recreated.topic)
	m.requireCodecs(orders)
	for _, id := range []string{"", "early"} {
		j := job{endpoint: m.target.endpoint, Topic: orders.topic, Records: numbered(1), TransactionalID: id}
		refused(m.t, javaClient{}.produce(deadline(m.t), j), "import")
	}
}

// interruptImport kills each side while records arrive, and leaves two importers running.
func (m *migration) interruptImport() {
	stop := m.keepWriting(stamped)
	m.traffic()
	m.page.run("kill -KILL $first; wait $first", 137)
	m.fill(m.source, expired, 20)
	m.source.trim(expired, 210)
	m.source.delete(recreated.topic)
	m.source.create(recreated.topic, 1)
	m.fill(m.source, recreated, 300)
	m.target.delete(occupied.topic)

	m.page.startImporter("second")
	m.page.startImporter("third")
	for _, log := range []string{"second.log", "third.log"} {
		m.page.awaitLog(log, "expired.*offsets 200 to 209")
		m.page.awaitLog(log, "recreated.*created it again")
	}
	m.traffic()
	m.server.crash(m.t)
	m.traffic()
	stop()

	fresh, wider := topicPartition{"fresh", 0}, topicPartition{stock.topic, 1}
	m.source.create(fresh.topic, 1)
	m.source.add(wider)
	m.source.configure(orders.topic, "retention.ms", "172800000")
	m.source.trim(recent, 50)
	m.write(m.source.open(), slices.Concat(m.records(fresh, 3), m.records(wider, 3)))
	m.awaitCopy()
	m.target.awaitConfig(orders.topic, "retention.ms", "172800000")
}

// recoverStoppedTopics imports one of them again, and abandons the other.
func (m *migration) recoverStoppedTopics() {
	m.page.run("kill $third; wait $third", 1)
	m.page.run(m.page.finishImport+" expired recreated", 1, "expired", "recreated")
	for _, p := range []topicPartition{expired, recreated} {
		if end := m.target.end(p); end != 200 {
			m.t.Errorf("%v has stopped at offset 200, but ends at %d", p, end)
		}
	}
	m.page.run(m.page.follow+" --abandon expired", 0)
	m.fill(m.target, expired, 30)
	m.target.delete(recreated.topic)
}

// refuseToFinish uses each of four topics in a different way.
func (m *migration) refuseToFinish() {
	stop := m.keepWriting(stamped)
	member := m.source.open(kgo.ConsumerGroup("uncommitted"), kgo.ConsumeTopics(orders.topic), kgo.DisableAutoCommit())
	must(m.t, member.PollFetches(deadline(m.t)).Err())
	modern := startConsumer(m.t, javaClient{}, job{endpoint: m.source.endpoint, Topic: recent.topic, Group: "modern", GroupProtocol: "consumer"})
	await(m.t, "the Java consumer joins", func() bool { return len(modern.received()) > 0 }, modern)
	producer := m.source.open(kgo.TransactionalID("slow"), kgo.TransactionTimeout(3*patience))
	must(m.t, producer.BeginTransaction())
	m.write(producer, m.records(payments, 10))

	m.page.run(m.page.finishImport+" stamped orders recent payments", exitInUse, "still growing", "active group (modern)", "active group (uncommitted)", "open transaction")
	for _, p := range []topicPartition{stamped, orders, payments} {
		refused(m.t, franz{}.produce(deadline(m.t), job{endpoint: m.target.endpoint, Topic: p.topic, Records: numbered(1)}), "POLICY_VIOLATION")
	}
	stop()
	member.Close()
	modern.stop()
	<-modern.done
	m.page.run("kill $second; wait $second", 1)
	must(m.t, producer.EndTransaction(deadline(m.t), kgo.TryCommit))
}

func (m *migration) finishImport() {
	m.traffic() // for --finish to copy
	m.consume("rewound", orders, 500)
	m.source.commit("done", payments, m.source.end(payments))
	m.page.run(m.page.finishImport, 0)
	m.server.crash(m.t)

	m.requireSame("orders", "trimmed", "prices", "stock", "payments", "stamped", "drained", "large", "ledger", "recent", "recreated", "occupied", "fresh")
	for g := range m.consumed {
		m.requireSameOffset(g)
	}
	m.requireSameOffset(groupPartition{"done", payments})
	m.requireSameOffset(groupPartition{"modern", recent})
	m.target.awaitConfig(orders.topic, "compression.zstd.level", "5")
	m.target.awaitConfig(prices.topic, "cleanup.policy", "compact")
	m.target.awaitConfig(payments.topic, "retention.ms", "604800000")
}

// useImportedTopics writes and commits in Strandline, and repeats --finish.
func (m *migration) useImportedTopics() {
	m.writeLarge(m.target)
	for _, p := range []topicPartition{drained, payments, lateOrders} {
		next := m.records(p, 1)
		if m.write(m.target.client, next); next[0].Offset != m.source.end(p) {
			m.t.Errorf("%v continues at offset %d, want %d", p, next[0].Offset, m.source.end(p))
		}
	}

	m.target.commit("rewound", orders, 600)
	m.page.run(m.page.finishImport+" orders", 0)
	if offset := m.target.committed("rewound", orders); offset != 600 {
		m.t.Errorf("a second --finish moved a group from 600 to %d", offset)
	}
	// A forgotten producer writes to Kafka. The way back must notice that the clusters have diverged.
	m.fill(m.source, recreated, 1)
	m.page.run(m.page.finishImport+" recreated", 1, "has grown")
	m.fill(m.target, recreated, 2)
}

// keepWriting produces to the source until stop is called.
func (m *migration) keepWriting(p topicPartition) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	producer, done := m.source.open(), make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && child.Pause(ctx, 50*time.Millisecond); i++ {
			err = producer.ProduceSync(m.t.Context(), &kgo.Record{Topic: p.topic, Partition: p.index, Value: fmt.Append(nil, i)}).FirstErr()
		}
		done <- err
	}()
	return func() {
		cancel()
		must(m.t, <-done)
	}
}

// describe returns a partition's bounds and committed records, as an ordinary consumer sees them.
func (c migrationCluster) describe(p topicPartition) []string {
	lines := []string{fmt.Sprint("start ", c.start(p))}
	for _, r := range c.read(p) {
		lines = append(lines, fmt.Sprintf("offset %d, timestamp type %d: %s", r.Offset, r.Attrs.TimestampType(), fingerprint(r)))
	}
	return append(lines, fmt.Sprint("end ", c.end(p)))
}

// requireSame compares topics offset by offset. It shares no code with the importer's verification.
func (m *migration) requireSame(topics ...string) {
	m.t.Helper()
	partitions := m.source.partitions(topics...)
	if copied := m.target.partitions(topics...); len(copied) != len(partitions) || len(partitions) < len(topics) {
		m.t.Fatalf("of %v, Kafka has %v and Strandline %v", topics, partitions, copied)
	}
	for _, p := range partitions {
		got := m.target.describe(p)
		for i, want := range m.source.describe(p) {
			if got[i] != want {
				m.t.Errorf("%v has %s, want %s", p, got[i], want)
				break
			}
		}
	}
}

func (m *migration) requireSameOffset(g groupPartition) {
	if got, want := m.target.committed(g.group, g.topicPartition), m.source.committed(g.group, g.topicPartition); got != want {
		m.t.Errorf("%v has the offset %d, want %d", g, got, want)
	}
}

// requireCodecs allows some uncompressed records, because the producer may have sent a small batch.
func (m *migration) requireCodecs(p topicPartition) {
	var sent, kept [kgo.CodecZstd + 1]int
	copies := m.target.read(p)
	for i, r := range m.source.read(p) {
		codec := r.Attrs.CompressionType()
		if sent[codec]++; copies[i].Attrs.CompressionType() == codec {
			kept[codec]++
		}
	}
	m.t.Logf("of the records of each codec, %v, these kept it: %v", sent, kept)
	for codec := range sent {
		if kept[codec] <= sent[codec]/2 {
			m.t.Errorf("most records lost the codec %d", codec)
		}
	}
}
