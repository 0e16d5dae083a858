package sim

import (
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// rebase takes the catalog as it stands now for what is known of it.
func (k *checker) rebase(missing []rebuild.Missing) {
	k.sim.cat.View(func(v memory.View) {
		rows, live := map[segment.Chain]catalog.ChainRow{}, map[string]segment.Pos{}
		for row := range v.Chains() {
			k.model.chain(row.Chain)
			kept := *row
			kept.Consumers = append([]segment.Consumer(nil), row.Consumers...)
			rows[row.Chain] = kept
		}
		for st := range v.Streams() {
			live[st.Name] = st.LiveFrom
		}
		k.rows, k.live = rows, live
		k.noteStreams(v)
		chains := slices.SortedFunc(maps.Keys(k.model.chains), func(a, b segment.Chain) int { return strings.Compare(a.String(), b.String()) })
		for _, c := range slices.Backward(chains) { // a stream's newest rows are its newest chain's
			if k.earlierEpochGrew(c.Epoch) {
				k.forget(c, 1) // remember adds them again, after the earlier epoch's new rows
			}
			k.forget(c, max(1, rows[c].NextSeq))
		}
		for _, c := range chains {
			k.remember(v, c, max(1, rows[c].NextSeq))
		}
		k.writeOff(v, missing)
		k.refs(v)
		k.promisesKept(v)
		for _, key := range k.sim.mem.Keys() {
			if !k.isWatched(v, key) {
				k.sim.back.loose[key] = true
			}
		}
	})
}

// earlierEpochGrew reports whether a rebuild has found more rows in an earlier epoch.
func (k *checker) earlierEpochGrew(epoch segment.Epoch) bool {
	for c, row := range k.rows {
		if c.Epoch < epoch && row.NextSeq > k.model.chain(c).last()+1 {
			return true
		}
	}
	return false
}

// forget takes a chain's rows from a seq on out of the history.
func (k *checker) forget(c segment.Chain, next segment.Seq) {
	h := k.model.chain(c)
	lost := k.sim.back.lost[c]
	if lost == nil {
		lost = map[segment.Seq]pastRow{}
		k.sim.back.lost[c] = lost
	}
	for h.last() >= next {
		row := h.pop()
		lost[row.seq] = row
		t := k.model.stream(row.stream)
		n := len(t.at) - 1
		t.at, t.chain, t.total = t.at[:n], t.chain[:n], t.total[:n+1]
	}
	k.relate(c, func(rec *record) {
		if rec.inHistory && rec.at >= next {
			rec.inHistory, rec.was = false, true
		}
	})
}

// remember extends a chain's history to the end that a rebuild found: first with the rows that
// the catalog had lost, then with those of slots that were never registered.
func (k *checker) remember(v memory.View, c segment.Chain, next segment.Seq) {
	h := k.model.chain(c)
	for _, row := range k.sim.back.lostBetween(c, h.last()+1, next) {
		if row.first == h.last()+1 {
			h.rows = append(h.rows, row)
			k.model.stream(row.stream).add(segment.Pos{Epoch: c.Epoch, Seq: row.seq}, c, row.sum)
		}
	}
	seq := h.last() + 1
	k.relate(c, func(rec *record) { rec.inHistory = rec.inHistory || rec.was && rec.at < next })
	for slot := range v.Slots(c, 0) {
		if slot.First >= seq && !slot.Void && slot.Next > slot.First {
			k.absorbed(v, v.Chain(c), slot.ID)
		}
	}
	if h.last()+1 != next {
		k.violated(ruleRebuild, "chain %s ends before seq %d, but %d rows were stored", c, next, h.last())
	}
}

func (k *checker) relate(c segment.Chain, do func(*record)) {
	for _, rec := range k.model.records {
		if rec.in == c {
			do(rec)
		}
	}
}

// again: a row whose absorb was lost is absorbed again as it was; nothing else takes its place.
func (k *checker) again(c segment.Chain, r slotRow) {
	if was, ok := k.sim.back.lost[c][r.seq]; ok && was != r.pastRow && !k.excused(exemptDestroyed, k.isLost(was.stream, segment.Pos{Epoch: c.Epoch, Seq: r.seq})) {
		k.violated("I8", "chain %s seq %d: a row of %q stood there before the catalog was rolled back, and now another one of %q does", c, r.seq, was.stream, r.stream)
	}
}
