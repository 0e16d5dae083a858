package sim

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/localtier"
)

const (
	// ruleOffset: an offset that a consumer has seen never names another record, and a consumer
	// crosses every gap without a reset.
	ruleOffset Rule = "I11"
	// ruleGroup: a group skips no live record.
	ruleGroup Rule = "I12"
	// ruleOwner: once a partition has a new owner, the group accepts no commit of a member that still has it.
	ruleOwner Rule = "owner"
)

func (k *checker) offsetIsNew(e *entry) {
	if !k.topics.states[e.batch.Topic].live() {
		return // no consumer of its topic can get it
	}
	for _, old := range k.topics.entries[e.stream] {
		// Nothing remains of a chain's last slot if both its object and the catalog are destroyed.
		if old.seen && old.life == e.life && old.offset >= e.offset && !k.excused(exemptDestroyed, k.isLost(old.stream, old.pos)) {
			k.violated(ruleOffset, "%q got offset %d of %q after a consumer saw %q at %d", short(e.payload), e.offset, e.stream, short(old.payload), old.offset)
			return
		}
	}
}

// entryOf returns nil unless a record has been in the history with this offset.
func (k *checker) entryOf(stream string, r numbered) *entry {
	for _, e := range slices.Backward(k.topics.entries[stream]) {
		if e.offset == r.offset && e.payload == r.payload {
			return e
		}
	}
	return nil
}

// produced records an acknowledgement. The rules for all rows check that it is kept.
func (k *checker) produced(b *batch, got receipt) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	for i, r := range b.records {
		r.acked, r.chain, r.term, r.machine, r.life = got.ack, got.log.Chain(), got.log.Term(), got.from.p.machine, got.from.life
		if got.ack != ackLeader && got.offset >= 0 && b.transaction == nil {
			k.acknowledgedFromBucket(r)
		}
		if r.ackedAt = time.Now(); r.entry != nil && r.entry.cleaned {
			k.sim.cover.hitLocked(k.sim, "retry of a cleaned batch")
		}
		switch {
		case got.offset < 0:
			k.sim.cover.hitLocked(k.sim, "retry of a deleted batch")
		case got.ack == ackLeader:
		case k.entryOf(r.stream, numbered{got.offset + int64(i), r.payload}) != nil:
		case got.ack == localtier.AckMirrored && r.mirrored && k.excused(exemptMirrorLost, len(k.sim.back.former) > 0):
		default:
			k.violated("I8", "%q was acknowledged as %s at offset %d of %q, where the history does not have it", short(r.payload), got.ack, got.offset+int64(i), r.stream)
		}
	}
}

// sequenceRefused checks an error that is fatal to a producer. It is right only if the log may
// have lost some of its batches.
func (k *checker) sequenceRefused(w *window, err error) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	mayBeLost := func(b *batch) bool {
		r := b.records[0]
		originalLost := r.entry != nil && k.isLost(r.stream, r.entry.pos) // a retry is compared with it
		return k.excused(exemptBatchLost, r.acked == ackLeader || r.dropped) || k.mayRepeat(r) || k.excused(exemptProducersLost, originalLost)
	}
	// A later topic has its own sequences, which an unacknowledged batch of this one need not continue.
	forLaterTopic := slices.ContainsFunc(w.batches[w.done:], func(b *batch) bool { return b.lastLife > b.life })
	if !forLaterTopic && !slices.ContainsFunc(w.batches, mayBeLost) {
		k.violated(ruleRetry, "a producer of %q has lost no batch, and got: %v", w.batches[0].records[0].stream, err)
	}
}

// lifeSince returns the life of a topic that has not changed during a request.
func (k *checker) lifeSince(part topics.Partition, before topicState) int {
	if !before.live() || k.topics.states[part.Topic] != before || before.life+1 < k.topics.created[part.Topic] {
		return unknownLife
	}
	return before.life
}

// findEntry returns the first entry in a life of a partition that matches, or nil.
func (k *checker) findEntry(part topics.Partition, life int, match func(memory.View, *entry) bool) (found *entry) {
	entries := k.topics.entries[streamOf(part)]
	k.sim.cat.View(func(v memory.View) {
		if i := slices.IndexFunc(entries, func(e *entry) bool { return e.life == life && match(v, e) }); i >= 0 {
			found = entries[i]
		}
	})
	return found
}

// passes checks that the group has seen every live record in a range of offsets, unless it was cleaned.
func (k *checker) passes(part topics.Partition, life int, from, to int64) {
	if e := k.findEntry(part, life, func(v memory.View, e *entry) bool {
		return from <= e.offset && e.offset < to && !e.seen && !e.decision.everHidden() && !e.wasCleaned && !e.wasDead && k.isFetchable(v, e)
	}); e != nil {
		k.violated(ruleGroup, "the group continues at offset %d of %q, and has not seen %q at %d", to, e.stream, short(e.payload), e.offset)
	}
}

// startsAt checks an offset from which the group will continue.
func (k *checker) startsAt(part topics.Partition, before topicState, offset int64) *position {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	at := &position{offset, k.lifeSince(part, before)}
	k.passes(part, at.life, 0, offset)
	return at
}

// delivered returns the entry of the record that a consumer at an offset got next, or nil after a finding.
func (k *checker) delivered(part topics.Partition, at int64, r numbered) *entry {
	e := k.entryOf(streamOf(part), r)
	if e == nil {
		k.reveal(k.model.byPayload[r.payload])
		e = k.entryOf(streamOf(part), r)
	}
	if e == nil || r.offset < at {
		k.violated(ruleOffset, "a fetch of %q at %d returned %q at %d, which is out of order or was never published, stored or mirrored", streamOf(part), at, short(r.payload), r.offset)
		return nil
	}
	return e
}

// fetched checks a response, and returns the consumer's next position.
func (k *checker) fetched(part topics.Partition, before topicState, at position, f *fetched) position {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	life := k.lifeSince(part, before)
	for _, r := range f.records {
		e := k.delivered(part, at.offset, r)
		if e == nil {
			return at
		}
		k.countConsumed(e)
		if r.offset > at.offset {
			k.sim.cover.hitLocked(k.sim, "gap crossed")
		}
		if e.seen, at.offset = true, r.offset+1; e.life != at.life {
			at.life = unknownLife
		}
	}
	if next, ok := f.skipsTo(); ok {
		k.sim.cover.hitLocked(k.sim, "gap crossed to the end")
		at.offset = next
	}
	if at.life == life {
		k.passes(part, life, f.from, at.offset)
		k.passesImported(k.sourceOf(part, life), f, at.offset)
	}
	k.topics.reached[part] = at
	return at
}

// fetchFailed checks the errors that reset or stop a consumer.
func (k *checker) fetchFailed(part topics.Partition, before topicState, at position, err error) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	switch {
	case at.life == unknownLife || at.life != k.lifeSince(part, before):
	case errors.Is(err, topics.ErrOffsetRange):
		deletedAtSource := at.offset < k.importedStart(part, at.life)
		if !deletedAtSource && k.findEntry(part, at.life, func(v memory.View, e *entry) bool {
			missed := e.offset >= at.offset && k.isDead(v, e) || k.deletedInHole(v, e, at.offset)
			return missed || k.excused(exemptDestroyed, e.destroyed)
		}) == nil {
			k.violated(ruleOffset, "a consumer has missed no record, and got: %v", err)
		}
	case chainread.IsAny(err, coldload.ErrLost, coldload.ErrCorrupt) && !k.excusedByLostObject() && !k.excused(exemptAwaitsReplay, k.sim.back.behind):
		k.violated(ruleOffset, "no object is lost, and a fetch at offset %d got: %v", at.offset, err)
	}
}

// grant is the latest assignment of a partition.
type grant struct {
	to      *member
	era     int
	classic bool
}

// granted records an assignment, unless it is the old news of a replaced coordinator.
func (k *checker) granted(m *member, part topics.Partition, current bool) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	_, classic := m.protocol.(*classicMember)
	if was, ok := k.topics.owners[part]; ok && was.to != m && was.classic != classic {
		k.sim.cover.hitLocked(k.sim, "partition moved between protocols")
	}
	if delete(k.topics.owners, part); current {
		k.topics.owners[part] = grant{m, k.era(), classic}
	}
}

// beginCommit returns the check for each offset that the commit stores.
func (k *checker) beginCommit(m *member) (accepted func(topics.Partition)) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	states, owners := maps.Clone(k.topics.states), maps.Clone(k.topics.owners)
	return func(part topics.Partition) {
		at := m.owned[part]
		if stored := k.startsAt(part, states[part.Topic], at.offset); at.offset > 0 && at.life != unknownLife && at.life < stored.life {
			k.violated(ruleGroup, "offset %d of %q is from a deleted topic, and was committed in the next one", at.offset, streamOf(part))
		}
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		if g, ok := owners[part]; ok && g.to != m && !k.excusedSince(g.era) {
			k.violated(ruleOwner, "%s committed in %q after it was assigned to %s", m.p.name, streamOf(part), g.to.p.name)
		}
	}
}

// mayRepeat reports whether a stored batch's retry is new to its leader: the next topic inherited it,
// or every copy of a slot with its producer's state is lost.
func (k *checker) mayRepeat(r *record) bool {
	if r.batch == nil {
		return false
	}
	if r.imported != nil { // an importer refills the offsets of a partition's lost end
		return k.excused(exemptProducersLost, k.isLost(r.stream, r.position()))
	}
	return k.excused(exemptInherited, r.inherited()) || k.producersDestroyed(&record{chain: r.in, seq: r.at})
}
