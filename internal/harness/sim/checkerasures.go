package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// The parts of I17.
const (
	ruleErasedRead Rule = "I17 read"    // no read that begins after an erasure returns its rows
	ruleErasedOnly Rule = "I17 only"    // it removes no other row
	ruleReceipt    Rule = "I17 receipt" // its receipt survives, finishes once no bucket has its rows, and is partial if rows were unchecked
)

// erasureState is what erasures may have done to a record, and have done.
type erasureState struct {
	mayBeErased bool
	erasedAt    time.Time // when the first request that covers it succeeded
}

// erasureLedger is guarded by Sim.applying.
type erasureLedger struct {
	records  []*record // that may be erased
	receipts []*promisedReceipt
	// failoverAt is when the catalog last said that a replaced writer's disk may have rows.
	failoverAt time.Time
}

type promisedReceipt struct {
	id       string
	rows     []*record
	hasGaps  bool
	finished bool
}

// beginErasure draws acknowledged rows of some streams, often the newest. It returns nil if there are none.
func (k *checker) beginErasure(name string, rng *rand.Rand, streams ...string) *erasureRequest {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	acked := slices.DeleteFunc(slices.Clone(k.model.records), func(r *record) bool {
		isHole := r.imported != nil && r.imported.isHole()
		return r.acked == "" || isHole || !slices.Contains(streams, r.stream)
	})
	if len(acked) == 0 {
		return nil
	}
	q := &erasureRequest{stream: name, began: time.Now()}
	for range 1 + rng.IntN(3) {
		r := acked[len(acked)-1-rng.IntN(min(len(acked), 1<<rng.IntN(7)))]
		if r.isUncertain() {
			q.uncertain = append(q.uncertain, r)
			continue
		}
		q.rows = append(q.rows, r)
		k.allowErasure(r)
		for _, older := range k.olderValues(r) {
			k.allowErasure(older)
		}
	}
	return q
}

func (k *checker) allowErasure(r *record) {
	if r.mayBeErased {
		return
	}
	r.mayBeErased, k.erasures.records = true, append(k.erasures.records, r)
	for _, e := range k.topics.entries[r.stream] {
		e.wasCleaned = e.wasCleaned || e.record == r
	}
}

// olderValues returns the records with the key of r that may precede it in its partition.
func (k *checker) olderValues(r *record) []*record {
	return slices.DeleteFunc(slices.Clone(k.model.records), func(other *record) bool {
		follows := r.entry != nil && (other.entry == nil || !other.entry.pos.Less(r.entry.pos))
		return r.key == "" || other.key != r.key || other.stream != r.stream || follows
	})
}

func (k *checker) erasureSucceeded(q *erasureRequest, result erasureResult) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	receipt := &promisedReceipt{id: result.Receipt, hasGaps: result.Unchecked > 0}
	k.erasures.receipts = append(k.erasures.receipts, receipt)
	k.reportedUncertain(q, result)
	if k.sim.cfg.erasesByField() {
		k.sim.cover.hitLocked(k.sim, "erasure by field")
	}
	if result.Unchecked > uint64(len(q.uncertain)) {
		k.sim.cover.hitLocked(k.sim, "erasure with unchecked rows")
		if k.sim.cfg.strict && k.erasures.failoverAt.Before(q.began) {
			k.violated(ruleErasedRead, "an erasure of %q left %d rows unchecked, although nothing was lost or reported: %+v", q.stream, result.Unchecked, result.sample)
		}
		if k.excusedByLostObject() {
			return
		}
	}
	for _, r := range q.rows {
		receipt.rows = append(append(receipt.rows, r), k.supersededBy(r)...)
	}
	for _, r := range receipt.rows {
		if r.erasedAt.IsZero() {
			r.erasedAt = time.Now()
		}
	}
}

// noteFailovers follows each change of the catalog.
func (k *checker) noteFailovers() {
	if !k.sim.cfg.erases {
		return
	}
	if failovers, err := stranded.List(context.Background(), k.sim.cat); err == nil && len(failovers) > 0 {
		k.erasures.failoverAt = time.Now()
	}
	if quarantines, err := stranded.ListQuarantined(context.Background(), k.sim.cat); err == nil && len(quarantines) > 0 {
		k.erasures.failoverAt = time.Now()
	}
}

// supersededBy returns the values that would become current if only r were erased.
func (k *checker) supersededBy(r *record) (older []*record) {
	e := r.entry
	if e == nil || e.batch == nil || k.sim.cfg.clean.policyChanges > 0 || !topic.Compacts(k.topics.configs[e.batch.Topic]) {
		return nil
	}
	history := k.historyOf(r.stream)
	if lastOfKeys(history)[r.key] != e || e.life != k.topics.states[e.batch.Topic].life {
		return nil
	}
	for _, other := range history {
		if other.key == r.key && other.life == e.life && other.pos.Less(e.pos) && other.decision.visible() {
			k.sim.cover.hitLocked(k.sim, "erasure of a key with older values")
			older = append(older, other.record)
		}
	}
	return older
}

// erasableAt returns the record at a position, if an erasure may have covered it.
func (k *checker) erasableAt(stream string, at segment.Pos) *record {
	for _, r := range k.erasures.records {
		if r.stream == stream && (r.inHistory || r.was) && r.position() == at {
			return r
		}
	}
	return nil
}

// skipErasable returns the first index of a stream's history, from i on, whose row no erasure may have covered.
func (k *checker) skipErasable(stream string, i int) int {
	for t := k.model.stream(stream); i < len(t.at) && k.erasableAt(stream, t.at[i]) != nil; {
		i++
	}
	return i
}

// isErased reports whether a record must be unreadable. A copy that salvage has made is not, because an
// erasure does not cover quarantines.
func (r *record) isErased() bool {
	if r.erasedAt.IsZero() {
		return false
	}
	if r.batch != nil {
		return r.entry != nil && !r.entry.salvaged
	}
	return r.keptItsPosition()
}

// returned checks a record, which may be nil, that a read has returned.
func (k *checker) returned(reader string, began time.Time, r *record) {
	if r == nil || !r.isErased() || !began.After(r.erasedAt) || k.excusedAsStale() {
		return
	}
	k.violated(ruleErasedRead, "%s got %q at %s of %q in a read that began %v after its erasure", reader, short(r.payload), r.position(), r.stream, began.Sub(r.erasedAt))
}

// plainGap checks a row for which an object has a gap, outside a partition.
func (k *checker) plainGap(stream string, at segment.Pos) {
	if k.erasableAt(stream, at) == nil {
		k.violated(ruleErasedOnly, "an object has a gap for the row at %s of %q, which nobody has erased", at, stream)
	}
	k.sim.cover.hitLocked(k.sim, "erased row replaced with a gap")
}

// checkReceipts follows each change of the catalog. It checks the buckets when a receipt is no longer pending.
func (k *checker) checkReceipts() {
	for _, promised := range k.erasures.receipts {
		if promised.finished {
			continue
		}
		if stored := k.storedReceipt(promised.id); stored != nil && stored.State != erasure.Pending {
			promised.finished = true
			k.sim.cover.hitLocked(k.sim, "receipt "+string(stored.State))
			k.receiptIsTrue(promised, stored)
		}
	}
}

func (k *checker) storedReceipt(id string) *erasure.Receipt {
	found, err := erasure.Find(context.Background(), k.sim.cat, id)
	if err != nil || len(found) == 0 {
		return nil
	}
	return &found[0]
}

// receiptIsTrue relies on the requests having no reference, so that none closes the gaps of another.
func (k *checker) receiptIsTrue(promised *promisedReceipt, stored *erasure.Receipt) {
	if isPartial := stored.State == erasure.Partial; isPartial != promised.hasGaps {
		k.violated(ruleReceipt, "receipt %s is %s with the gaps %v, but its request reported unchecked rows: %t", promised.id, stored.State, stored.Gaps(), promised.hasGaps)
	}
	k.noCopyOf(promised)
}

// isIn compares checksums, because after a failover another row can have the record's position.
func (r *record) isIn(stored *timeline) bool {
	rows, sum := stored.span(r.position(), r.position())
	return rows > 0 && sum == r.sum
}

func (k *checker) noCopyOf(promised *promisedReceipt) {
	for _, r := range promised.rows {
		if !r.isErased() {
			continue
		}
		for _, key := range sortedKeys(k.objects) {
			t, at := k.objects[key].kept[r.stream], r.position()
			if t == nil {
				continue
			}
			if r.isIn(t) && k.model.stream(r.stream).has(got{at, r.sum}) && k.sim.stands(key) {
				k.violated(ruleReceipt, "receipt %s is finished, but %s has %q at %s of %q", promised.id, key, short(r.payload), at, r.stream)
				return
			}
		}
	}
}

// completeReceipts follows the other duties, which have removed every copy by then.
func (s *Sim) completeReceipts() error {
	if len(s.check.erasures.receipts) == 0 {
		return nil
	}
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	a, err := p.newAuditor(true)
	if err != nil {
		return err
	}
	if _, err := a.Once(p.ctx, auditor.OnceOptions{}); err != nil {
		return err
	}
	s.check.update(s.check.receiptsComplete)
	return nil
}

func (k *checker) receiptsComplete() {
	for _, promised := range k.erasures.receipts {
		switch stored := k.storedReceipt(promised.id); {
		case stored == nil:
			k.violated(ruleReceipt, "receipt %s was acknowledged, but the catalog does not have it", promised.id)
		case stored.State != erasure.Pending:
			k.receiptIsTrue(promised, stored)
		case !k.excusedByLostObject():
			k.violated(ruleReceipt, "receipt %s is still pending: %+v", promised.id, stored.Reasons)
		}
	}
}
