package sim

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// The parts of I14.
const (
	ruleAtomic  Rule = "I14 atomic"  // the records and offsets of a transaction commit together, and only on request
	ruleDurable Rule = "I14 durable" // an acknowledged commit is as durable as its records, and readers get them
	ruleAborted Rule = "I14 aborted" // readers of committed records get no others
	ruleStable  Rule = "I14 stable"  // they do not pass an open transaction
	ruleFenced  Rule = "I14 fenced"  // a replaced producer and an ended transaction store nothing
	ruleEnds    Rule = "I14 ends"    // a transaction ends at its timeout, and its abort is forgotten in the end
	ruleDropped Rule = "I14 dropped" // a deleted topic drops out of a transaction, which can still end
	ruleFound   Rule = "I14 found"   // a new process can tell unused IDs, and find the open transactions
	ruleToken   Rule = "I14 token"   // a token cannot use or see a transactional ID outside its limits
)

// decided checks that an open transaction has ended for a reason.
func (k *checker) decided(d *decision) {
	s, m, p := k.sim, &k.txns, k.storedProducer(d.id)
	switch t := m.latest[p.Identity]; {
	case d.beginVanished && d.outcome.Hidden():
	case p.Number != d.number || p.State != txn.CompleteCommit:
		mayAbort := d.abortRequested || m.aborting[d.id] != 0 || k.writerFailedWithPrimary()
		if s.databaseNow().After(d.deadline) {
			s.cover.hitLocked(s, "transaction timed out")
		} else if !mayAbort && !k.excused(exemptEarlyAbort, s.back.behind) && !k.excusedByClock() {
			k.violated(ruleEnds, "%v before its timeout, and nobody asked for that", d)
		}
	case t != nil && t.committed(): // a late request has begun an empty one, and a retry has committed that
		d.wasCommitted = true
	case t != nil && t.requested:
		m.commits++
		d.wasCommitted, t.decision, t.order = true, d, m.commits
		k.countCommitted(t)
	case !d.wasCommitted: // otherwise a late request has repeated a commit that the catalog lost
		k.violated(ruleAtomic, "%v, and its producer has not asked for that", d)
	}
}

func (k *checker) countCommitted(t *transaction) {
	s := k.sim
	count := func(what string, is bool) {
		if is {
			s.cover.hitLocked(s, "transaction committed "+what)
		}
	}
	has := func(match func(*record) bool) bool { return slices.ContainsFunc(t.records, match) }
	count("with mirroring", s.cfg.mirror)
	count("without mirroring", !s.cfg.mirror)
	count("with automatic writers", s.cfg.auto)
	count("across an outage", s.outageSince(t.decision.started))
	count("with offsets", t.offset != offsetKey{})
	count("across shards", has(func(r *record) bool { return r.chain.Shard != t.records[0].chain.Shard }))
	count("across a takeover", has(func(r *record) bool { return r.term < k.rows[r.chain].Term }))
	count("across a reshard", has(func(r *record) bool { return k.rows[r.chain].Closed }))
	count("across a delete", has(func(r *record) bool { return r.removed }))
	count("after a rollback", s.back.behind)
	count("after a rebuild", s.rebuilt)
}

func (k *checker) commitAcknowledged(t *transaction) {
	k.update(func() {
		// A rebuild that has read the old catalog undoes and lists its later commits.
		if t.acknowledged = t.acknowledged || !k.sim.cfg.mirror || !k.excused(exemptUndoneCommit, k.sim.recovery.started); t.decision == nil {
			k.violated(ruleDurable, "the commit of %s was acknowledged, and never stored", t.name)
		}
	})
}

// admits serves a request, and checks that the state of its transactional ID allowed it.
func (k *checker) admits(t *transaction, what string, serve func() error) error {
	before, era := k.storedProducer(t.ID), 0
	k.update(func() { era = k.era() })
	err := serve()
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	switch {
	case errors.Is(err, txn.ErrLost) && k.promisesContinuity(): // also for a sender that was rightly fenced
		k.violated(ruleNoFencing, "no commit was lost, and %q of %s got: %v", what, t.name, err)
	case err != nil && before.Identity == t.Identity:
		k.refusalJustified(t, what, err)
	case err != nil || k.excusedSince(era):
	case before.Identity != t.Identity:
		k.violated(ruleFenced, "%q of %s succeeded with epoch %d, after epoch %d was issued", what, t.name, t.Epoch, before.Epoch)
	case (what == "produce" || what == "send offsets") && before.State != txn.Ongoing && k.storedProducer(t.ID).Number == before.Number:
		k.violated(ruleFenced, "%q of %s succeeded in state %s", what, t.name, before.State)
	}
	return err
}

// tagged follows a record's entry into the history.
func (k *checker) tagged(e *entry, n txn.Number) {
	e.decision = k.txns.byNumber[n]
	switch t := e.transaction(); {
	case t == nil && n == 0:
	case t == nil || e.decision == nil || e.decision.id != t.ID:
		k.violated(ruleAtomic, "%q of %q has transaction number %d, which is not its producer's", short(e.payload), e.stream, n)
	case e.salvaged && !t.committed():
		k.violated(ruleAborted, "salvage appended %q to %q, and %v", short(e.payload), e.stream, e.decision)
	}
}

// staysHidden checks a live record that its ref or the mirror still has.
func (k *checker) staysHidden(e *entry) {
	if d := e.decision; d != nil && (d.forgotten || d.visible() && e.transaction().decision != d) && !k.excusedAsStale() {
		k.violated(ruleAborted, "%q at %s of %q reads as committed, but %s did not commit it; %v", short(e.payload), e.pos, e.stream, e.transaction().name, d)
	}
}

// transactionsWhole follows every change of a lane, and the replacement of the catalog.
func (k *checker) transactionsWhole() {
	s := k.sim
	if !s.cfg.transacts() || k.excusedAsStale() {
		return
	}
	last := map[offsetKey]*transaction{}
	for _, t := range k.txns.all {
		if !t.committed() {
			if t.acknowledged && !k.mayBeUndone(t) {
				k.violated(ruleDurable, "the commit of %s was acknowledged, and %v", t.name, t.decision)
			}
			continue
		}
		if other := last[t.offset]; other == nil || other.order < t.order {
			last[t.offset] = t
		}
		for _, r := range t.records {
			k.committedWith(t, r)
		}
	}
	k.offsetsCommitted(last)
	s.cat.View(k.checkCleaned)
}

// committedWith checks a record of a committed transaction.
func (k *checker) committedWith(t *transaction, r *record) {
	switch e := r.entry; {
	case r.removed || k.excused(exemptDestroyed, r.destroyed) || k.mayRepeat(r) || e != nil && e.wasDead:
	case e != nil && e.decision != t.decision:
		k.violated(ruleAtomic, "%s is committed without %q of %q: %v", t.name, short(r.payload), r.stream, e.decision)
	case k.onlyStored(r) && !k.excused(exemptAwaitsReplay, k.sim.back.behind):
		k.violated(ruleAtomic, "%s is committed, and only a stored slot has %q of %q", t.name, short(r.payload), r.stream)
	case !r.inHistory && !k.excused(exemptAwaitsReplay, r.was && k.sim.back.behind):
		k.violated(ruleAtomic, "%s is committed, and the log lacks %q of %q", t.name, short(r.payload), r.stream)
	}
}

// offsetsCommitted compares the stored offsets with the last committed transaction that has each.
func (k *checker) offsetsCommitted(last map[offsetKey]*transaction) {
	records, _ := catalog.AllState(context.Background(), k.sim.cat, topic.CommitKeys) // no fault reaches this catalog
	stored := map[offsetKey]string{}
	for _, r := range records {
		group, name := topic.SplitCommitKey(r.Key)
		c, _ := topic.DecodeCommits(r.Value) // its offsets are then missing
		for _, part := range partitionsOf(name) {
			by := string(c.Partitions[part.Index].Metadata)
			if t := k.txns.byName[by]; t != nil && !t.committed() {
				k.violated(ruleAtomic, "group %q has an offset in %q from %s, which is not committed", group, streamOf(part), by)
			}
			stored[offsetKey{group, c.TopicID, part}] = by
		}
	}
	for _, t := range k.txns.all {
		if state := k.topics.states[t.offset.Topic]; last[t.offset] == t && state.live() && state.id == t.offset.topicID && stored[t.offset] != t.name {
			k.violated(ruleAtomic, "%s is committed, and its group's offset in %q is from %q", t.name, streamOf(t.offset.Partition), stored[t.offset])
		}
	}
}

// expectUnstable precedes a request for the offset that a transaction has sent, and returns the check of its result.
func (k *checker) expectUnstable(t *transaction) func(error) {
	before := k.storedProducer(t.ID)
	return func(err error) {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		p, state := k.storedProducer(t.ID), k.topics.states[t.offset.Topic]
		open := p.Identity == t.Identity && p.State == txn.Ongoing && p.Number == before.Number
		if err == nil && open && state.live() && state.id == t.offset.topicID && !k.excusedSince(k.era()) {
			k.violated(ruleStable, "the offset of group %q is reported as stable, and %s is open", t.offset.group, t.name)
		}
	}
}

// originalCatalog reports whether no rollback or rebuild has begun.
func (k *checker) originalCatalog() bool { return !k.excusedSince(0) }

// expectDropped precedes the requests that end a transaction, and returns the check of their result.
func (k *checker) expectDropped(t *transaction) func(error) {
	var deleted bool
	k.update(func() {
		deleted = !t.requested && t.offset != offsetKey{} && k.topics.states[t.offset.Topic].id != t.offset.topicID
	})
	return func(err error) {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		if errors.Is(err, topics.ErrNoTopic) {
			k.violated(ruleDropped, "%s cannot end: %v", t.name, err)
		}
		if !deleted || !t.committed() || !k.originalCatalog() {
			return
		}
		k.sim.cover.hitLocked(k.sim, "transaction committed without a deleted topic's offset")
		r, _ := k.sim.cat.GetState(context.Background(), topic.CommitKey(t.offset.group, t.offset.Topic)) // a missing record has no offsets
		if c, _ := topic.DecodeCommits(r.Value); c.TopicID == t.offset.topicID && string(c.Partitions[t.offset.Index].Metadata) == t.name {
			k.violated(ruleDropped, "%s has stored an offset in topic %q, which was deleted before the commit", t.name, t.offset.Topic)
		}
	}
}

// doubtsListed checks that a rebuild reports each commit that it has undone, if the log has rows of it.
func (k *checker) doubtsListed(report *rebuild.Report) {
	if len(report.InDoubt) > 0 {
		k.sim.cover.hitLocked(k.sim, "transaction in doubt")
	}
	k.sim.cat.View(func(v memory.View) {
		for _, t := range k.txns.all {
			if t.decision == nil || t.decision.former != txn.Committed || t.committed() {
				continue
			}
			k.sim.cover.hitLocked(k.sim, "transaction undone by a rebuild")
			stored := slices.ContainsFunc(t.records, func(r *record) bool {
				return r.inHistory && k.isReadable(v, r.entry) && !k.excused(exemptDestroyed, k.isLost(r.stream, r.entry.pos))
			})
			if stored && !slices.ContainsFunc(report.InDoubt, func(d rebuild.InDoubt) bool { return d.Number == t.decision.number }) {
				k.violated(ruleDurable, "the rebuild has undone %s, and does not list it", t.name)
			}
		}
	})
}

// abortsErased checks, once the duties have run, that the buckets have no live row of an aborted transaction.
func (k *checker) abortsErased(v memory.View) {
	for _, part := range partitions {
		for _, e := range k.historyOf(streamOf(part)) {
			if d := e.decision; d != nil && d.outcome == txn.Aborted && k.isReadable(v, e) && k.storedIn(e) != "" {
				k.violated(ruleEnds, "%s stores %q of %q, and %v", k.storedIn(e), short(e.payload), e.stream, d)
			}
		}
	}
}
