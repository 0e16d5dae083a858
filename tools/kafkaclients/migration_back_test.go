package kafkaclients

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// moveBack follows docs/guides/mirrormaker.md, after applications have started on Strandline.
func (m *migration) moveBack() {
	m.page.installMirrorMaker(m.source.endpoint, m.target.endpoint)
	m.source, m.target = m.target, m.source
	ends, old := map[topicPartition]int64{}, map[string]bool{}
	for p := range m.written {
		ends[p] = m.target.end(p)
		for _, r := range m.target.read(p) {
			old[fingerprint(r)] = true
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
	m.startCopyBack()
	m.traffic()
	m.consume("new", orders, len(m.written[orders]))
	m.awaitCopy()
	m.checkGroup(groupPartition{"new", orders}, false)
	m.switchClients()
	m.page.run(m.page.finish, 1, "already finished")
	for p, end := range ends {
		if slices.ContainsFunc(m.target.read(p), func(r *kgo.Record) bool { return r.Offset >= end && old[fingerprint(r)] }) {
			m.t.Errorf("an old record of %v was copied back", p)
		}
	}
}

func (m *migration) startCopyBack() {
	m.page.run(m.page.prepare, 1, "PROBLEM expired: its import is abandoned", "PROBLEM recreated-0")
	for _, c := range []migrationCluster{m.source, m.target} {
		c.delete(expired.topic)
		c.delete(recreated.topic)
	}
	m.page.run(m.page.prepare, 0)
	m.page.run(m.page.prepare, 0, "prepared: 0")
	m.page.run(m.page.reverse, 0)
	m.awaitCopy()
	m.page.run("until "+m.page.check+"; do sleep 1; done", 0) // for the topics of the Streams application
	m.page.run(m.page.prepare+" --wait 0s", 1, "MirrorMaker is still running")
	m.page.run(m.page.finish+" --wait 0s", 1, "PROBLEM MirrorMaker")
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
