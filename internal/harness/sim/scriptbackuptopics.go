package sim

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// interruptedWithTopics is interrupted with a compacted topic "a", and with transactions.
func interruptedWithTopics(step roundStep, actions func(*backupScript)) func(*Config) {
	return func(cfg *Config) {
		interrupted(step, actions)(cfg)
		cfg.topics, cfg.Buckets = true, 1
		cfg.clean = cleanLoad{keys: 1, maxLag: 10 * time.Second, keyBytes: 4 << 10, fixedKeys: true}
		cfg.txns = transactionLoad{pace: time.Second}
	}
}

// asClient runs a writer for the time of some requests.
func (s *backupScript) asClient(requests func(*topicClient)) {
	if s.check.broken() {
		return
	}
	s.must(s.withTopicServer(s.machines["w1"], func(c *topicClient) error {
		requests(c)
		return nil
	}))
}

// produce sends a batch to the first partition.
func (s *backupScript) produce(c *topicClient) {
	part := partitions[0]
	w := &window{life: s.check.topicNow(part.Topic).life}
	w.next.ID = c.rng.Int64()
	p := &producer{topicClient: c, acks: acksAll, windows: map[topics.Partition]*window{part: w}}
	p.addBatch(part, w)
	p.send(part)
	s.expect(w.done == 1, ruleScript, "a batch was not acknowledged")
}

func (s *backupScript) recreateTopic(c *topicClient) {
	name := partitions[0].Topic
	s.must(c.do("delete topic", name, func(ctx context.Context, t *topicServer) error { return t.topics().DeleteTopic(ctx, name) }))
	s.must(c.do("create topic", name, func(ctx context.Context, t *topicServer) error { return t.createTopic(ctx, name) }))
	s.produce(c)
}

// transact writes some batches and an offset in one transaction.
func (s *backupScript) transact(c *topicClient, commit bool) { s.transactAround(c, commit, func() {}) }

func (s *backupScript) transactAround(c *topicClient, commit bool, whileOpen func()) {
	p := newTransactor(c)
	t := p.begin()
	s.expect(t != nil, ruleScript, "no transaction began")
	if t == nil {
		return
	}
	for range 3 {
		s.must(p.write(t))
	}
	s.must(p.sendOwnOffset(t))
	whileOpen()
	s.expect(p.end(t, commit), ruleScript, "%s did not end", t.name)
}

func (s *backupScript) hasCleaned() bool {
	return slices.ContainsFunc(s.check.topics.entries[streamOf(partitions[0])], func(e *entry) bool { return e.cleaned })
}

func recreationDuringRound(s *backupScript) {
	s.asClient(func(c *topicClient) {
		s.produce(c)
		s.snapshotDuring(func() { s.recreateTopic(c) })
	})
}

func cleaningDuringRound(s *backupScript) {
	s.asClient(s.produce)
	s.auditInRounds("deleted a slot", s.firstSlotDeleted)
	s.snapshotDuring(func() {
		s.asClient(s.produce)
		s.auditBriefly()
	})
	s.expect(s.hasCleaned(), ruleScript, "no value was cleaned")
}

func commitDuringRound(s *backupScript) {
	s.asClient(func(c *topicClient) {
		s.transact(c, false)
		s.snapshotDuring(func() { s.transact(c, true) })
	})
}

// abortForgottenDuringRound delays the deletion of old copies, until the abort waits for nothing else.
func abortForgottenDuringRound(s *backupScript) {
	s.asClient(func(c *topicClient) {
		s.transact(c, false)
		s.transact(c, true)
	})
	for range 6 {
		s.auditDuties(catalog.DutySettle, catalog.DutyTrimCheck, cleaner.Duty)
		time.Sleep(s.cfg.OrphanGrace + 2*s.cfg.ReadGrace)
	}
	s.snapshot()
	s.expect(s.hasAborts(), ruleScript, "the abort did not wait for old copies")
	for n := 0; n < 12 && s.hasAborts(); n++ {
		s.snapshotDuring(func() {
			s.auditBriefly()
			s.auditDuties(cleaner.Duty)
			p := s.spawn("a1")
			s.must(journal.New(p.catalog, p.classes).WriteCheckpoint(p.ctx))
		})
		time.Sleep(s.cfg.ReadGrace + time.Minute)
	}
	s.expect(!s.hasAborts(), ruleScript, "the abort was never forgotten")
}
