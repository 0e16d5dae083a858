package sim

import (
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/localtier"
)

// Coverage counts what a run came by: faults injected, outcomes of duties, crash points.
// Sim.mu guards a run's own.
type Coverage map[string]int

func (c Coverage) hit(what string) { c[what]++ }

func (c Coverage) hitLocked(s *Sim, what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.hit(what)
}

// Add takes in another run's.
func (c Coverage) Add(d Coverage) {
	for what, n := range d {
		c[what] += n
	}
}

// Missing are those of the wanted that were never hit.
func (c Coverage) Missing(wanted []string) (out []string) {
	for _, w := range wanted {
		if c[w] == 0 {
			out = append(out, w)
		}
	}
	return out
}

// Names are all that were hit, in order.
func (c Coverage) Names() []string { return slices.Sorted(maps.Keys(c)) }

// count takes in a step's fault. s.mu is held.
func (s *Sim) count(f fate, c *call) {
	if f.kind == FaultNone {
		return
	}
	side := "catalog"
	switch {
	case c.store():
		side = "store"
	case c.what == "disk sync":
		side = "disk"
	}
	s.cover.hit("fault " + side + " " + string(f.kind))
}

// Wanted are what a run of some hundred seeds has to come by: every fault, every event,
// every crash point, every outcome of a duty that a healthy tier knows.
func Wanted() (out []string) {
	add := func(prefix string, names ...string) {
		for _, n := range names {
			out = append(out, prefix+n)
		}
	}
	add("fault store ", "refused", "throttled", "answer lost", "late", "applied late", "dropped", "timed out", "409", "short body",
		"truncated", "some keys", "away", "crash before", "crash after")
	add("fault catalog ", "refused", "answer lost", "late", "applied late", "dropped", "timed out", "away", "crash before", "crash after")
	add("fault disk ", "crash before", "crash after")
	add("event ", "crash", "stall", "restart in order", "power cut", "fsync fails", "disk full", "disk lost", "catalog away", "store away", "object lost", "copy lost", "loss claimed",
		"database clock steps", "process clock steps", "trim", "rm", "retention", "reshard")
	for _, step := range crashPoints() {
		add("cut point ", step)
		if step != "let go" {
			add("crash at ", step)
		}
	}
	add("crash at reshard ", "opening", "closing", "closed 0", "closed")
	add("duty absorb-check: ", "absorbed")
	add("duty settle: ", "batch", "outputs", "slots resolved", "members failed")
	add("duty gc: ", "outputs", "rewritten")
	add("duty tail-fill: ", "outputs", "rewritten", "idle")
	add("duty pack-merge: ", "outputs", "rewritten", "idle")
	add("duty reap-check: ", "confirmed", "reaped", "stand", "gc-worthy", "refused", "armed since", "gone")
	add("duty trim-check: ", "condemned", "done", "slots condemned", "slots deleted")
	add("duty orphan: ", "judged", "last look", "still derivable", "named", "found absent", "found intact", "uploads aborted")
	add("duty reclaim: ", "done", "refs retired", "refs straddling", "watermarks raised")
	add("duty teardown: ", "done", "refs retired")
	add("duty sweep: ", "done", "uploads aborted")
	add("", "erase fine", "erasure by field", "erased row replaced with a gap", "receipt complete", "receipt partial")
	add("database ", "restart", "promotion", "promotion without unacknowledged commits")
	add("", readHeldBack, readRepeated)
	add("", ackedFromBucket, storedCaughtUp, storedTakenOver, storedPromoted, storerYielded, readAwaitedAbsorb, "finite read fine")
	add("database maintenance with ", string(writersRun), string(oneWriterDies), string(allWritersDie), string(writersStop))
	add("", "stream forgotten", "forgotten stream used again")
	add("kept ", "trim-check: clock", "reap-check: clock", "orphan: clock")
	add("", "read fine", "read trimmed", "read deleted", "scan fine", "scan trimmed", "follow fine", "follow trimmed", "follow deleted", caughtUpFollowerTold, "salvaged", rowsDiscarded, "quarantine judged true",
		"shard fenced", "shard halted", "open held", "append local fine", "append shared fine", "append mirrored fine", "append local lease lost",
		"row lost with its disk", "rollback detected by a reader", "rollback replayed", "rebuilt after a rollback", "rebuilt after a drop", "rebuild waited for old processes", "loss accepted", "loss refused", "read on behind a loss", "follow lost", "copy lost in mem:", "copy lost in mem:2", "append again fine", "slot absorbed as void")
	return out
}

// crashPoints are localtier's, by name.
func crashPoints() []string {
	return []string{
		string(localtier.StepAcquired), string(localtier.StepTakenBack), string(localtier.StepLetGo), string(localtier.StepSetAside),
		string(localtier.StepJudged), string(localtier.StepFencePlaced), string(localtier.StepFenced), string(localtier.StepBuilt),
		string(localtier.StepSent), string(localtier.StepPlaced), string(localtier.StepAbsorbed), string(localtier.StepCheckpointed),
		string(localtier.StepFetched), string(localtier.StepHydrated), string(localtier.StepPlanned), string(localtier.StepWatermark),
		string(localtier.StepReclaimed),
	}
}

// countConsumed counts what had happened when the group received a record.
func (k *checker) countConsumed(e *entry) {
	s := k.sim
	count := func(when string, is bool) {
		if is {
			s.cover.hitLocked(s, "consumed "+when)
		}
	}
	count("after a rollback", s.back.behind)
	count("after a rebuild", s.rebuilt)
	count("after a reshard", e.pos.Epoch > 1 && !s.rebuilt)
	count("after a salvage", e.salvaged)
	count("in a recreated topic", e.life > 0)
	count("after a stream was forgotten", len(k.lives) > 0)
	count("from the mirror", e.pos.Seq >= k.rows[e.shard].NextSeq)
	count("during an import", e.imported != nil && !e.imported.log.wasOpened)
	count("with automatic writers", s.cfg.auto)
	count("with static writers", !s.cfg.auto)
}

// WantedWithTopics is what the seeds with topics must reach by themselves.
func WantedWithTopics() []string {
	faults := slices.DeleteFunc(Wanted(), func(w string) bool {
		return !strings.HasPrefix(w, "event ") && !strings.HasPrefix(w, "fault store ") && !strings.HasPrefix(w, "fault catalog ")
	})
	return append(slices.Concat(faults, wantedWithImports()),
		ackedFromBucket, storedCaughtUp, storedTakenOver, storedPromoted,
		"consumed after a rollback", "consumed after a rebuild", "consumed after a reshard", "consumed after a salvage",
		"consumed in a recreated topic", "consumed after a stream was forgotten", "consumed from the mirror",
		"consumed with automatic writers", "consumed with static writers", "rollback replayed", "rebuilt after a rollback", "rebuilt after a drop",
		"produce acks=0", "produce acks=1", "produce acks=all", "retry of a deleted batch", "append under min-ack",
		"packed batch fetched", "packed batch fetched as rows",
		"group commit", "group rebalance", "group member fenced", "group reset", "group resumed at its commit", "gap crossed", "gap crossed to the end",
		"group revocation", "partition moved between protocols", "topic deleted", "operator delete records fine", "record expired", "deleted row not salvaged",
		"forced delete of a name", "forced delete of a prefix", "forced delete of a topic", "forced delete took a shard",
		"cleaned a last tombstone", "cleaned a packed batch", "cleaned a plain batch", "cleaned a mirrored record", "cleaned a salvaged record",
		"cleaned after a rollback", "cleaned after a rebuild", "cleaned after a reshard", "cleaned after a trim", "cleaned in a recreated topic",
		"cleaned after a change of policy", "slow uploads before a rebuild", "outdated record not salvaged",
		"replay skipped a cleaned record", "replay within delete.retention.ms", "kept clean: tombstones with an older copy",
		"trim inside a gap", "retry of a cleaned batch", "duty clean: dirty ratio", "duty clean: maximum lag", "duty clean: expired tombstones",
		"transaction committed with mirroring", "transaction committed without mirroring", "transaction committed with offsets",
		"transaction committed across shards", "transaction committed across a takeover", "transaction committed across a delete",
		"transaction committed after a rollback", "transaction committed after a rebuild", "transaction in doubt", "transaction undone by a rebuild",
		"transaction committed with automatic writers", "transaction committed across an outage",
		"transaction fenced", "transaction resumed", "transaction timed out", "transaction outlived its coordinator", "transaction aborted by the operator",
		"late produce refused", "late commit refused", "late abort refused", "late send offsets refused",
		"produce after an abort refused", "foreign token refused", "open transaction listed", "open transaction described",
		"group commit in a transaction", "group offset unstable", "stable offset at an open transaction", "cleaned an aborted record", "duty clean: aborts forgotten",
		"fetch skipped an aborted record", "stream read skipped an aborted record", "shard read skipped an aborted record",
		"prefix read skipped an aborted record", "follower skipped an aborted record", "cursor skipped an aborted record",
	)
}
