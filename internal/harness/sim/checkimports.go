package sim

import (
	"bytes"
	"errors"
	"slices"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ruleImport: an imported partition has its source's records at their offsets, and no others before the source's end.
const ruleImport Rule = "I15"

// topicLife names one life of a topic.
type topicLife struct {
	name string
	life int
}

// readImport follows every change of a topic. It draws the source when a catalog first has the import.
func (k *checker) readImport(name string, state importwire.State) {
	now := k.topics.states[name]
	if !now.live() {
		return
	}
	key := topicLife{name, now.life}
	if k.topics.sources[key] == nil && state.Phase != "" {
		k.topics.sources[key] = k.sim.newSource(state.Source, name, now.life)
	}
	src := k.topics.sources[key]
	if src == nil {
		return
	}
	copying := state.Phase == importwire.Copying
	if state.Source != src.id || copying && src.concluded && !k.excusedAsStale() {
		k.violated(ruleImport, "the import %s was %s, and is now %q", src.id, src.phase, state)
	}
	src.phase, src.wasOpened = state.Phase, src.wasOpened || !copying
}

// sourceNow returns nil unless a topic exists and has an import, in any phase.
func (k *checker) sourceNow(name string) *source {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if now := k.topics.states[name]; now.live() {
		return k.topics.sources[topicLife{name, now.life}]
	}
	return nil
}

// sourceOf returns nil unless a life of a partition is imported.
func (k *checker) sourceOf(part topics.Partition, life int) *sourceLog {
	if src := k.topics.sources[topicLife{part.Topic, life}]; src != nil {
		return src.logs[part.Index]
	}
	return nil
}

// isCurrent reports whether no catalog has begun to delete or replace a source's topic.
func (k *checker) isCurrent(src *source) bool {
	now := k.topics.states[src.topic]
	return now.live() && now.life == src.life && k.topics.created[src.topic] == src.life+1 && k.topics.marked[src.topic] <= src.life
}

// importedInOrder checks an imported record or hole that enters the history.
func (k *checker) importedInOrder(e *entry) {
	item, log := e.imported, e.imported.log
	e.cleaned, e.wasCleaned = e.isHole(), e.isHole()
	e.seen = e.entry != nil && e.entry.seen // an importer stores again what a catalog has lost
	switch i := slices.Index(log.items, item); {
	case e.offset != item.to-1:
		k.violated(ruleImport, "%q has offset %d of %q, and %d in its source", short(e.payload), e.offset, e.stream, item.to-1)
	case e.salvaged:
		k.violated(ruleImport, "salvage appended the imported %q to %q", short(e.payload), e.stream)
	case i > 0 && !log.items[i-1].inHistory && !k.excused(exemptDestroyed, log.items[i-1].destroyed):
		k.violated(ruleImport, "%q was imported into %q without offset %d before it", short(e.payload), e.stream, item.from-1)
	}
	k.countImported(e)
}

// importedAgain reports whether another entry has the same record at the same offset, and replaces this lost one.
func (e *entry) importedAgain() bool { return e.imported != nil && e.entry != e }

// firstOffset differs from offset only in a hole.
func (e *entry) firstOffset() int64 {
	if e.isHole() {
		return e.imported.from
	}
	return e.offset
}

// followsImport checks a producer's record that enters the history.
func (k *checker) followsImport(e *entry) {
	switch log := k.sourceOf(e.batch.partition(), e.life); {
	case log == nil || !k.isCurrent(log.source):
	case !log.wasOpened:
		k.violated(ruleImport, "a producer's %q got offset %d of %q during the import", short(e.payload), e.offset, e.stream)
	case !log.finishes():
		k.sim.cover.hitLocked(k.sim, "produced after an abandoned import")
	case e.offset == log.end:
		k.sim.cover.hitLocked(k.sim, "produced at the source's end")
	case e.offset < log.end && !k.excused(exemptDestroyed, log.hasDestroyed()):
		k.violated(ruleImport, "a producer's %q got offset %d of %q, whose source ends at %d", short(e.payload), e.offset, e.stream, log.end)
	}
}

func (l *sourceLog) hasDestroyed() bool {
	return slices.ContainsFunc(l.items, func(i *sourceItem) bool { return i.destroyed })
}

// importedStart returns the offset at which a life of a partition begins.
func (k *checker) importedStart(part topics.Partition, life int) int64 {
	if log := k.sourceOf(part, life); log != nil {
		return log.start
	}
	return 0
}

// deletedInHole reports whether an entry is a hole whose deleted part has an offset.
func (k *checker) deletedInHole(v memory.View, e *entry, offset int64) bool {
	if !e.isHole() || offset < e.imported.from || offset > e.offset {
		return false
	}
	return !k.isLive(v, e.stream, e.shard, segment.Pos{Epoch: e.pos.Epoch, Seq: e.pos.Seq - segment.Seq(e.offset-offset)})
}

// spanAcknowledged records that the bucket has everything before an offset. The rules for all rows check that it is kept.
func (k *checker) spanAcknowledged(log *sourceLog, got receipt) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	for _, item := range log.items {
		if item.to > got.offset || item.acked != "" {
			continue
		}
		published := item.inHistory && item.at < k.rows[item.in].NextSeq
		if !published && !k.excused(exemptAwaitsReplay, item.was) && !k.excused(exemptDestroyed, item.destroyed) {
			k.violated(ruleImport, "the import of %q was acknowledged up to offset %d, and offset %d is not published", item.stream, got.offset, item.from)
			return
		}
		item.acked, item.chain, item.term = localtier.AckShared, got.log.Chain(), got.log.Term()
		item.machine, item.life = got.from.p.machine, got.from.life
	}
}

// beginImportedCommit returns the check that an importer cannot rewind a group after the import.
func (k *checker) beginImportedCommit(src *source) (checkResult func(error)) {
	var late bool
	k.update(func() { late = src.concluded && src.phase != importwire.Copying })
	return func(err error) {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		if late && err == nil && !k.excusedAsStale() {
			k.violated(ruleImport, "group offsets of %s were accepted after the import had ended", src.id)
		} else if errors.Is(err, topics.ErrImport) {
			k.sim.cover.hitLocked(k.sim, "late import of offsets refused")
		}
	}
}

// beginProduce returns the check that an import which has ended refuses no producer, for whom that is fatal.
func (k *checker) beginProduce(b *batch) (refused func()) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	src := k.topics.sources[topicLife{b.Topic, b.life}]
	concluded := src != nil && src.concluded
	return func() {
		k.sim.applying.Lock()
		defer k.sim.applying.Unlock()
		k.sim.cover.hitLocked(k.sim, "producer refused during an import")
		if concluded && k.isCurrent(src) && !k.excusedAsStale() {
			k.violated(ruleImport, "a producer was refused after the import %s had ended", src.id)
		}
	}
}

// importKept checks a partition's end and its group's offset after the faults.
func (k *checker) importKept(log *sourceLog, end, committed int64) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if end < log.end && !k.excused(exemptDestroyed, log.hasDestroyed()) {
		k.violated(ruleImport, "%q ends at offset %d after its import, and its source at %d", streamOf(log.part), end, log.end)
	}
	skipped := k.findEntry(log.part, log.life, func(v memory.View, e *entry) bool {
		return log.committed <= e.offset && e.offset < committed && k.isReadable(v, e)
	})
	// A rebuild moves a group past deleted records, so that it is not reset.
	advanced := k.sim.rebuilt && log.committed < committed && committed <= end && skipped == nil
	if committed != log.committed && !k.excused(exemptGroupAdvanced, advanced) {
		k.violated(ruleImport, "the imported group has offset %d in %q, and %d in the source", committed, streamOf(log.part), log.committed)
	}
}

// equalsSource checks every field of a fetched record, if it was imported.
func (k *checker) equalsSource(got *topic.Record) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	r := k.model.byPayload[payloadIn(got)]
	if r == nil || r.imported == nil {
		return
	}
	want := r.imported.content
	sameHeaders := slices.EqualFunc(got.Headers, want.Headers, func(a, b topic.Header) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) })
	sameTime := got.Time == want.Time && got.Distant == want.Distant && got.AppendTime == want.AppendTime
	sameData := bytes.Equal(got.Key, want.Key) && bytes.Equal(got.Value, want.Value)
	if got.Offset != want.Offset || !sameHeaders || !sameTime || !sameData {
		k.violated(ruleImport, "a fetch of %q returned %+v, and the source has %+v", r.stream, *got, *want)
	}
}

// passesImported checks that a fetch has passed no record of the source but deleted and cleaned ones.
// Unlike passes, it covers records that are not imported yet, and those that the group has seen before.
func (k *checker) passesImported(log *sourceLog, f *fetched, next int64) {
	if log == nil {
		return
	}
	gap := k.gapOfStop(log)
	k.sim.cat.View(func(v memory.View) {
		for _, item := range log.items {
			passed := f.from <= item.from && item.from < next && !slices.Contains(f.records, numbered{item.from, item.payload})
			abandoned := !log.finishes() && log.wasOpened && item.acked == ""
			switch e := item.entry; {
			case !passed || abandoned:
			case item.isHole():
				k.countCrossed(item)
			case e != nil && (e.wasCleaned || k.isDead(v, e)):
			case e == nil && item.from < gap.To: // the import has stopped before it
			case !k.excused(exemptDestroyed, item.destroyed):
				k.violated(ruleImport, "a fetch of %q at %d continues at %d, without the source's %q at %d", item.stream, f.from, next, short(item.payload), item.from)
			}
		}
	})
}
