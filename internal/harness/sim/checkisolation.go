package sim

import (
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// cachedFor is how long a process may use outcomes that the catalog has lost.
const cachedFor = 2 * time.Second

// isolatedRead checks one read of a partition in a run with transactions.
type isolatedRead struct {
	*checker
	part  topics.Partition
	topic topicState
	began time.Time
}

func (k *checker) beginIsolated(part topics.Partition) isolatedRead {
	return isolatedRead{k, part, k.topicNow(part.Topic), time.Now()}
}

// overlaps reports whether the read may have used the catalog before the current one.
func (r isolatedRead) overlaps() bool {
	return r.excused(exemptOverlap, r.began.Before(r.txns.replacedAt.Add(cachedFor)))
}

// returns checks a record that a reader of committed records got.
func (r isolatedRead) returns(reader, payload string) {
	rec := r.model.byPayload[payload]
	if rec == nil {
		r.violated("I7", "a %s of %q got %q, which nobody sent", reader, streamOf(r.part), short(payload))
		return
	}
	switch t := rec.transaction(); {
	case t == nil:
	case t.committed() && t.decision.lackedBy != nil && t.decision.lackedBy == r.sim.db.standby.Load():
		r.violated(ruleStable, "a %s of %q got %q of %s, which is still open on the standby", reader, rec.stream, short(payload), t.name)
	case t.committed() || t.decision != nil && r.overlaps():
		r.sim.cover.hitLocked(r.sim, reader+" got a committed record")
	default:
		r.violated(ruleAborted, "a %s of %q got %q of %s, which is not committed", reader, rec.stream, short(payload), t.name)
	}
}

// omits checks the records that a reader has passed without getting them.
func (r isolatedRead) omits(reader string, committed bool, passed func(*entry) bool) {
	if r.overlaps() || r.excusedAsStale() {
		return
	}
	e := r.findEntry(r.part, r.lifeSince(r.part, r.topic), func(v memory.View, e *entry) bool {
		if !passed(e) || e.wasCleaned || e.wasDead || !r.isFetchable(v, e) {
			return false
		}
		hidden := committed && e.decision.everHidden()
		if hidden {
			r.sim.cover.hitLocked(r.sim, reader+" skipped an aborted record")
		}
		return !hidden
	})
	switch {
	case e == nil:
	case committed && !e.decision.visible():
		r.violated(ruleStable, "a %s of %q passed %q at offset %d, and %v", reader, e.stream, short(e.payload), e.offset, e.decision)
	default:
		r.violated(ruleDurable, "a %s of %q skipped %q at offset %d", reader, e.stream, short(e.payload), e.offset)
	}
}

// stableAt checks a last stable offset.
func (r isolatedRead) stableAt(offset int64) {
	r.omits("last stable offset", true, func(e *entry) bool {
		open := e.decision != nil && e.decision.outcome == txn.Open
		if open && e.offset == offset {
			r.sim.cover.hitLocked(r.sim, "stable offset at an open transaction")
		}
		return open && e.offset < offset
	})
}

func (r isolatedRead) fetch(f *fetched, committed bool) {
	r.sim.applying.Lock()
	defer r.sim.applying.Unlock()
	at := f.from
	for _, n := range f.records {
		if r.delivered(r.part, at, n); committed {
			r.returns("fetch", n.payload)
		}
		if at < n.offset {
			r.omits("fetch", committed, func(e *entry) bool { return at <= e.offset && e.offset < n.offset })
		}
		at = n.offset + 1
	}
	if next, ok := f.skipsTo(); ok {
		r.omits("fetch", committed, func(e *entry) bool { return at <= e.offset && e.offset < next })
	}
}

// nativeRow checks the first row that a reader got from a position on. A cursor resumes after those it has had.
func (r isolatedRead) nativeRow(kind nativeKind, from segment.Pos, row *broker.Row) {
	r.sim.applying.Lock()
	defer r.sim.applying.Unlock()
	stored, at := slotRowOf(row.Stream, row.Row), row.Token().Pos()
	if r.returns(string(kind), stored.payload); at.Less(from) {
		r.violated("I7", "a %s of %q at %s got the row at %s", kind, row.Stream, from, at)
	}
	r.returned("a "+string(kind), r.began, r.model.byPayload[stored.payload])
	if rec := r.model.byPayload[stored.payload]; rec != nil && kind == nativeCursor {
		rec.pulled = true
	}
	if r.model.stream(row.Stream).has(got{at, stored.sum}) { // an owner also serves rows that a takeover can drop
		r.omits(string(kind), true, func(e *entry) bool { return !e.pos.Less(from) && e.pos.Less(at) && (kind != nativeCursor || !e.pulled) })
	}
}
