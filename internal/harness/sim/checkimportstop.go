package sim

import (
	"context"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// mayStop reports whether a partition's end can be unreadable: the run has destroyed an object with
// its records, and some of its records are deleted.
func (k *checker) mayStop(log *sourceLog) bool {
	lost := k.findEntry(log.part, log.life, func(_ memory.View, e *entry) bool { return k.isLost(e.stream, e.pos) })
	deleted := k.findEntry(log.part, log.life, func(v memory.View, e *entry) bool {
		return k.isDead(v, e) || k.deletedInHole(v, e, e.firstOffset())
	})
	return k.excused(exemptLostRead, lost != nil && deleted != nil)
}

// gapOfStop returns the offsets that a partition has skipped. It is zero unless its import may stop.
func (k *checker) gapOfStop(log *sourceLog) topic.Gap {
	end, _, err := topic.LoadEnd(context.Background(), k.sim.cat, streamOf(log.part))
	if err != nil || end.Skipped == (topic.Gap{}) || !k.mayStop(log) {
		return topic.Gap{}
	}
	return end.Skipped
}

// endsAfterGap checks an end at which no span ends, and reports whether a stop explains it.
func (k *checker) endsAfterGap(log *sourceLog, end int64) bool {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if k.gapOfStop(log).To == end {
		return true
	}
	if k.isCurrent(log.source) && !log.wasOpened {
		k.violated(ruleImport, "%q ends at offset %d during its import, where no span ends", streamOf(log.part), end)
	}
	return false
}

// importStopped checks a partition's refusal to continue.
func (k *checker) importStopped(log *sourceLog) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if k.isCurrent(log.source) && !log.wasOpened && !k.mayStop(log) {
		k.violated(ruleImport, "the import of %q stopped, although it did not have both lost and deleted records", streamOf(log.part))
	}
	if !log.concluded {
		log.stopped.Store(true)
		k.sim.cover.hitLocked(k.sim, "import stopped")
	}
}
