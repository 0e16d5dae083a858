package sim

import (
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// wantedWithImports is what the seeds with imports must reach.
func wantedWithImports() []string {
	return []string{
		"imported a packed batch", "imported a plain batch", "imported after a trimmed start", "imported after a takeover",
		"imported after a reshard", "imported after a rollback", "imported after a rebuild", "imported after a delete", "imported into a recreated topic",
		"consumed during an import", "consumer crossed a small hole", "consumer crossed a huge hole", "consumer crossed a trailing hole",
		"import at another offset refused", "late import of offsets refused", "producer refused during an import", "produced at the source's end",
		"import finished during the faults", "import finished after the faults", "import finished with an empty partition", "import abandoned during the faults",
		"cleaned an imported record",
	}
}

func (k *checker) countIf(what string, is bool) {
	if is {
		k.sim.cover.hitLocked(k.sim, what)
	}
}

// countImported counts what had happened when an imported record or hole entered the history.
func (k *checker) countImported(e *entry) {
	s, log := k.sim, e.imported.log
	k.countIf("imported a packed batch", e.batch.Packed != nil)
	k.countIf("imported a plain batch", e.batch.Packed == nil && !e.isHole())
	k.countIf("imported after a trimmed start", log.start > 0)
	k.countIf("imported into a recreated topic", e.life > 0)
	k.countIf("imported again after a loss", e.entry != nil)
	first := log.items[0].entry
	if first == nil {
		return
	}
	k.countIf("imported after a takeover", first.shard == e.shard && k.owners[termOf{e.shard, first.enteredIn}] != k.rows[e.shard].Address)
	k.countIf("imported after a reshard", first.shard != e.shard && !s.rebuilt)
	k.countIf("imported after a rebuild", first.shard != e.shard && s.rebuilt)
	k.countIf("imported after a rollback", s.cfg.Rollback && s.back.commitsLost)
	k.countIf("imported after a delete", first.pos.Less(k.live[e.stream]))
}

func (k *checker) countCrossed(hole *sourceItem) {
	huge := hole.to-hole.from >= topic.LossGap
	k.countIf("consumer crossed a small hole", !huge)
	k.countIf("consumer crossed a huge hole", huge)
	k.countIf("consumer crossed a trailing hole", hole.to == hole.log.end)
}

// importConcluded records that a final phase was acknowledged.
func (k *checker) importConcluded(src *source, phase importwire.Phase) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if src.concluded {
		return
	}
	src.concluded = true
	what := "import " + string(phase)
	k.countIf(what+" during the faults", !k.sim.faultsOver)
	k.countIf(what+" after the faults", k.sim.faultsOver)
	for _, log := range src.logs {
		k.countIf(what+" with an empty partition", len(log.items) == 0)
	}
}
