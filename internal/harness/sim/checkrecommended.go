package sim

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
)

// The promises that hold only in the recommended configuration. The other rules cover the rest.
const (
	ruleNoSkip     Rule = "no skip"    // offsets never skip
	ruleNoFencing  Rule = "no fencing" // only its own timeout, a successor or an operator fences a producer
	ruleOutage     Rule = "outage"     // a transaction's timeout does not count an outage of the catalog
	ruleUnattended Rule = "unattended" // nothing is reported that needs an operator
)

// promisesContinuity reports whether ruleNoSkip, ruleNoFencing and ruleUnattended apply. Unless failovers
// are declared lossless, docs/guarantees.md does not promise them once a writer and the primary have both failed.
func (k *checker) promisesContinuity() bool { return k.sim.cfg.strict && !k.writerFailedWithPrimary() }

func (k *checker) writerFailedWithPrimary() bool {
	return !k.sim.cfg.lossless && k.sim.db.writerChangedAfterPromotion(k.rows)
}

// offsetFollows checks a record that enters the history.
func (k *checker) offsetFollows(e *entry) {
	if !k.promisesContinuity() {
		return
	}
	var next int64
	for _, old := range k.topics.entries[e.stream] {
		if k.model.stream(e.stream).has(got{old.pos, old.sum}) {
			next = old.offset + 1
		}
	}
	start := k.importedStart(e.batch.partition(), e.life)
	if e.offset > max(next, start) {
		k.violated(ruleNoSkip, "%q got offset %d of %q, which ended at %d", short(e.payload), e.offset, e.stream, next)
	}
}

// epochsJustified follows every change of a lane, and checks why each replaced epoch has ended.
func (k *checker) epochsJustified(replaced bool) {
	if !k.sim.cfg.strict {
		return
	}
	m := &k.txns
	for _, id := range sortedKeys(m.inits) {
		was, now := m.producers[id], k.storedProducer(id)
		m.producers[id] = now
		if replaced || !was.Exists() || !now.Exists() || was.Identity == now.Identity {
			continue
		}
		bySuccessor := now.State == txn.Empty && m.inits[id] > m.initsDone[id]
		if !bySuccessor && k.promisesContinuity() {
			k.fencingJustified(was)
		}
	}
}

// fencingJustified checks a producer that has lost its epoch, and has no successor.
func (k *checker) fencingJustified(p txn.Producer) {
	switch d := k.txns.byNumber[p.Number]; {
	case p.State != txn.Ongoing:
		k.violated(ruleNoFencing, "epoch %d of %s was fenced in state %s", p.Epoch, p.ID, p.State)
	case d.abortedByOperator:
	case !time.Now().After(d.deadline):
		k.violated(ruleNoFencing, "epoch %d of %s was fenced %v before its timeout", p.Epoch, p.ID, time.Until(d.deadline))
	default:
		k.outagesNotCounted(d)
	}
}

// outageSlack is how much of an outage the product may miss, because it only samples the catalog.
const outageSlack = 5 * time.Second

// outagesNotCounted checks a transaction that has timed out.
func (k *checker) outagesNotCounted(d *decision) {
	s, deadline := k.sim, d.deadline
	if s.faultsOver { // the last outage may have been cut short
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.outages {
		if o.from.After(d.started) && o.from.Before(deadline) {
			deadline = deadline.Add(max(o.to.Sub(o.from)-outageSlack, 0))
		}
	}
	if early := time.Until(deadline); early > 0 {
		k.violated(ruleOutage, "%v %v too early, because its timeout counted an outage", d, early)
	}
}

// refusalJustified checks the error of a request from the producer that had an ID when it arrived.
func (k *checker) refusalJustified(t *transaction, what string, err error) {
	fatal := errors.Is(err, txn.ErrFenced) || errors.Is(err, txn.ErrProducerID)
	if fatal && k.promisesContinuity() && k.storedProducer(t.ID).Identity == t.Identity {
		k.violated(ruleNoFencing, "%q of %s, which still has its epoch, got: %v", what, t.name, err)
	}
}

// nothingReported checks, at the end of a run, that status asks for no salvage.
func (k *checker) nothingReported() {
	if !k.promisesContinuity() {
		return
	}
	if failovers, err := stranded.List(context.Background(), k.sim.cat); err != nil || len(failovers) > 0 {
		k.violated(ruleUnattended, "no row was lost, and the catalog reports the failovers %+v (%v)", failovers, err)
	}
}

const lossReported = "lost commits reported"

// evidenceJustified follows the product's report that acknowledged commits were lost, in any configuration.
func (k *checker) evidenceJustified() {
	switch e, err := lostcommits.ReadEvidence(context.Background(), k.sim.cat); {
	case err != nil:
		k.violated("format", "%v", err)
	case e == nil:
	case k.sim.back.commitsLost:
		k.sim.cover.hitLocked(k.sim, lossReported)
	case !k.excusedAsStale(): // a rebuild has revoked it
		k.violated(ruleRollback, "no acknowledged commit was lost, and the catalog reports: %s", e.Detail)
	}
}
