package sim

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// The parts of I13.
const (
	ruleLastValue Rule = "I13 last value" // a replay gives each key its last value
	ruleTombstone Rule = "I13 tombstone"  // no value outlives its tombstone
	rulePolicy    Rule = "I13 policy"     // records are cleaned and expire only as their topic allows
	ruleErased    Rule = "I13 erased"     // replaced values leave the bucket
)

// cleanState is what cleaning may do to an entry, and what it has done.
type cleanState struct {
	// Its topic has had a policy that allows these, at some time since it entered the log.
	mayClean, mayExpire bool
	// cleaned means that its ref now has a gap for it, and wasCleaned that some ref has had one or that it may be erased.
	cleaned, wasCleaned bool
	enteredIn           segment.Term
}

// allow applies the current policy of an entry's topic.
func (m *topicModel) allow(e *entry) {
	configs := m.configs[e.batch.Topic]
	e.mayClean, e.mayExpire = e.mayClean || topic.Compacts(configs), e.mayExpire || topic.Expires(configs)
}

// historyOf returns a stream's entries that are in the history, in order.
func (k *checker) historyOf(stream string) []*entry {
	t := k.model.streams[stream]
	if t == nil {
		return nil
	}
	entries := slices.DeleteFunc(slices.Clone(k.topics.entries[stream]), func(e *entry) bool { return !t.has(got{e.pos, e.sum}) })
	slices.SortFunc(entries, func(a, b *entry) int { return a.pos.Compare(b.pos) })
	return entries
}

func lastOfKeys(entries []*entry) map[string]*entry {
	last := map[string]*entry{}
	for _, e := range entries {
		if e.decision.visible() {
			last[e.key] = e
		}
	}
	return last
}

// wasCleaned reports whether a read may omit a row.
func (k *checker) wasCleaned(stream string, at segment.Pos) bool {
	cleaned := slices.ContainsFunc(k.topics.entries[stream], func(e *entry) bool { return e.wasCleaned && e.pos == at })
	return cleaned || k.erasableAt(stream, at) != nil
}

// countsCutGaps reports whether a trim or rebuild may have divided a ref's gaps. Its tally is then that
// of its object, and no longer that of the history.
func (k *checker) countsCutGaps(v memory.View, r *catalog.Ref) bool {
	if !r.Codec.HasGaps() {
		return false
	}
	t := k.model.stream(r.Stream)
	return k.excused(exemptRebuiltGaps, k.sim.rebuilt) || !k.isLive(v, r.Stream, t.chain[0], segment.Pos{Epoch: t.at[0].Epoch, Seq: k.model.firstSeqOf(t, 0)})
}

// startOfGap returns the first entry of a cleaned entry's gap, or else e. A trim at an offset inside
// a gap can pass the positions of its later rows, which keep their offsets.
func (k *checker) startOfGap(e *entry) *entry {
	if !e.wasCleaned {
		return e
	}
	history := k.historyOf(e.stream)
	for i := slices.Index(history, e); i > 0 && history[i-1].wasCleaned && history[i-1].life == e.life; i-- {
		e = history[i-1]
	}
	return e
}

// restOfGap counts the live rows before a ref that starts with the rest of a trimmed or divided gap.
// The gap numbers them with its last seqs, so the ref can start after their own.
func (k *checker) restOfGap(v memory.View, r *catalog.Ref) (rows int, ok bool) {
	t, from := k.model.stream(r.Stream), v.LiveFrom(r)
	mayHaveGaps := r.Kind == catalog.RefLost || k.countsCutGaps(v, r) // a lost ref has no codec
	if !mayHaveGaps || !r.PrevLast.Less(r.FirstPos()) || r.PrevLast.Epoch != r.Epoch {
		return 0, false
	}
	if trimmed := r.PrevLast.Less(from); !trimmed && !k.excused(exemptRebuiltGaps, k.dividedByRebuild(r)) {
		return 0, false
	}
	for i := t.find(segment.Later(from, r.PrevLast.Next())); i < t.find(r.FirstPos()); i++ {
		o := k.objects[r.Key] // a rebuild can choose one that no ref has named before
		inGap := k.sim.rebuilt && o != nil && o.cleaned[streamPos{r.Stream, t.at[i]}]
		rows++
		if !k.wasCleaned(r.Stream, t.at[i]) && !k.excused(exemptRebuiltGaps, inGap) {
			return 0, false
		}
	}
	return rows, true
}

// dividedByRebuild reports whether a rebuilt ref follows a row of the history, and counts exactly the
// rows after it. A rebuild divides a gap where the copy that it has chosen for the earlier rows ends.
func (k *checker) dividedByRebuild(r *catalog.Ref) bool {
	t := k.model.stream(r.Stream)
	linked, _ := t.span(r.PrevLast, r.PrevLast)
	return k.sim.rebuilt && linked == 1 && r.Rows == k.model.seqsIn(t, r.PrevLast.Next(), r.LastPos())
}

// checkCleaned follows every change of the refs. It checks what a replay would return at that moment.
func (k *checker) checkCleaned(v memory.View) {
	if cfg := &k.sim.cfg; !cfg.cleans() && !cfg.transacts() && !cfg.erases {
		return
	}
	for _, part := range partitions {
		history := k.historyOf(streamOf(part))
		served := map[string]*entry{} // the last of each key so far
		for _, e := range history {
			if e.isHole() || !k.isLive(v, e.stream, e.shard, e.pos) {
				continue
			}
			r := refFrom(v, e.stream, e.pos)
			if r == nil {
				k.staysHidden(e)
			}
			if r == nil || r.Kind == catalog.RefLost || k.objects[r.Key] == nil {
				delete(served, e.key) // it is only mirrored, or a read fails here
				continue
			}
			was := e.cleaned
			if e.cleaned = e.wasCleaned && e.pos.Less(r.FirstPos()) || k.objects[r.Key].cleaned[streamPos{e.stream, e.pos}]; e.cleaned {
				k.gapJustified(e, served[e.key])
				continue
			}
			if k.staysHidden(e); e.decision.visible() && !e.mayBeErased {
				served[e.key] = e
			}
			if was {
				k.sim.cover.hitLocked(k.sim, "cleaned record came back")
			}
		}
	}
}

// gapJustified checks a cleaned entry. older is the last one of its key that a read returns before it.
func (k *checker) gapJustified(e, older *entry) {
	if e.mayBeErased {
		return
	}
	if d := e.decision; d != nil && d.wasAborted && !d.visible() {
		if !e.wasCleaned && !k.sim.faultsOver {
			k.sim.cover.hitLocked(k.sim, "cleaned an aborted record")
		}
		e.wasCleaned = true
		return
	}
	replaced := k.isReplaced(e)
	switch {
	case e.decision != nil && e.decision.outcome == txn.Open && !k.excusedAsStale():
		k.violated(ruleStable, "%q at %s of %q is cleaned, and %v", short(e.payload), e.pos, e.stream, e.decision)
	case !e.mayClean:
		k.violated(rulePolicy, "%q at %s of %q is cleaned, but its topic was not compacted", short(e.payload), e.pos, e.stream)
	case !e.wasCleaned && time.Since(e.attempted) < k.sim.cfg.clean.minLag-time.Millisecond && !k.excusedByClock():
		k.violated(rulePolicy, "%q at %s of %q is cleaned after %v, before min.compaction.lag.ms", short(e.payload), e.pos, e.stream, time.Since(e.attempted))
	case replaced:
	case !e.tombstone:
		k.violated(ruleLastValue, "%q at %s of %q is cleaned, but is the last published value of %q", short(e.payload), e.pos, e.stream, e.key)
	case older != nil && !older.tombstone && e.decision.visible():
		k.violated(ruleTombstone, "%q at %s of %q outlives the tombstone of %q at %s", short(older.payload), older.pos, e.stream, e.key, e.pos)
	}
	if !e.wasCleaned {
		k.countCleaned(e, replaced)
	}
	e.wasCleaned = true
}

// isReplaced reports whether a later committed record of an entry's key is absorbed, or was destroyed with its object.
func (k *checker) isReplaced(e *entry) bool {
	return slices.ContainsFunc(k.topics.entries[e.stream], func(n *entry) bool {
		if n.key != e.key || !e.pos.Less(n.pos) || !n.decision.visible() {
			return false
		}
		absorbed := n.pos.Seq < k.rows[n.shard].NextSeq && k.model.stream(n.stream).has(got{n.pos, n.sum})
		return absorbed || k.excused(exemptDestroyed, n.destroyed)
	})
}

func (k *checker) countCleaned(e *entry, replaced bool) {
	s := k.sim
	count := func(what string, is bool) {
		if is && !s.faultsOver {
			s.cover.hitLocked(s, "cleaned "+what)
		}
	}
	count("a last tombstone", !replaced)
	count("a packed batch", e.batch.Packed != nil)
	count("a plain batch", e.batch.Packed == nil)
	count("an imported record", e.imported != nil)
	count("a mirrored record", e.mirrored)
	count("after a rollback", s.cfg.Rollback && s.back.commitsLost)
	count("after a rebuild", s.rebuilt)
	count("after a reshard", k.rows[e.shard].Closed && !s.rebuilt)
	count("after a trim", k.live[e.stream] != segment.Pos{} && e.life == 0)
	count("in a recreated topic", e.life > 0)
	count("after a change of policy", e.life == 0 && e.batch.Topic != topicNames[0])
	if e.salvaged {
		s.cover.hitLocked(s, "cleaned a salvaged record")
	}
}

func (k *checker) expiredWrongly(e *entry) {
	k.violated(rulePolicy, "%q at %s of %q has expired, but its topic's only policy is compact", short(e.payload), e.pos, e.stream)
}

// expiredBelow checks the records that a shard's watermark has passed.
func (k *checker) expiredBelow(old, row *catalog.ChainRow) {
	for _, part := range partitions {
		for _, e := range k.historyOf(streamOf(part)) {
			deleted := e.pos.Less(segment.Later(k.live[e.stream], k.forgottenEnd(e.stream)))
			if e.shard == row.Chain && old.WatermarkSeq < e.pos.Seq && e.pos.Seq <= row.WatermarkSeq && !deleted && !e.mayExpire {
				k.expiredWrongly(e)
			}
		}
	}
}

// salvagedInOrder checks that a salvaged record replaces none that was sent after its acknowledgement.
func (k *checker) salvagedInOrder(e *entry) {
	for _, n := range k.historyOf(e.stream) {
		if n.key == e.key && n.life == e.life && e.acked != "" && n.attempted.After(e.ackedAt) {
			k.violated(ruleLastValue, "salvage appended %q to %q after the newer record %q of %q", short(e.payload), e.stream, short(n.payload), e.key)
			return
		}
	}
}

// isOutdated reports whether salvage listed a record's compacted partition, and that has a record which
// was stored without it. In a topic that was once compacted, the gap of an aborted record looks like compaction.
func (k *checker) isOutdated(r *record) bool {
	ambiguous := slices.ContainsFunc(k.topics.entries[r.stream], func(e *entry) bool {
		return e.wasCleaned && e.decision.everHidden() && k.topics.wasCompacted[k.topics.states[e.batch.Topic].id]
	})
	return k.topics.outdated[r.stream] && slices.ContainsFunc(k.topics.entries[r.stream], func(e *entry) bool {
		return (e.mayClean || ambiguous) && (e.shard.Epoch > r.chain.Epoch || e.shard == r.chain && e.enteredIn > r.term || e.destroyed)
	})
}

// replacedErased checks, once all deadlines have passed, that the buckets hold only the last value of
// each key, and no tombstone but a partition's last record.
func (k *checker) replacedErased(v memory.View) {
	for _, part := range partitions {
		if !topic.Compacts(k.topics.configs[part.Topic]) {
			continue
		}
		history := slices.DeleteFunc(k.historyOf(streamOf(part)), func(e *entry) bool {
			return e.isHole() || e.mayBeErased || !e.decision.visible() || !k.isLive(v, e.stream, e.shard, e.pos) || k.excused(exemptLostUncleaned, refFrom(v, e.stream, e.pos).Kind == catalog.RefLost)
		})
		last := lastOfKeys(history)
		for i, e := range history {
			if last[e.key] == e && (!e.tombstone || i == len(history)-1 || k.excused(exemptLostUncleaned, hasLoss(v, e.stream))) {
				continue
			}
			if key := k.storedIn(e); key != "" {
				k.violated(ruleErased, "%s stores %q at %s of %q past its deadline; the last record of its key is at %s", key, short(e.payload), e.pos, e.stream, last[e.key].pos)
				break
			}
		}
	}
}

// hasLoss reports whether a stream has lost rows. They may be restored, so its tombstones may stay.
func hasLoss(v memory.View, stream string) bool {
	for r := range v.StreamRefs(v.Stream(stream).ID) {
		if r.Kind == catalog.RefLost {
			return true
		}
	}
	return false
}

// storedIn returns an object that has an entry's bytes, or "".
func (k *checker) storedIn(e *entry) string {
	for _, key := range sortedKeys(k.objects) {
		o := k.objects[key]
		if t := o.streams[e.stream]; t != nil && t.has(got{e.pos, e.sum}) && !o.cleaned[streamPos{e.stream, e.pos}] && k.sim.stands(key) {
			return key
		}
	}
	return ""
}
