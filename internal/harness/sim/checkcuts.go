package sim

import (
	"slices"

	"github.com/strandline/strandline/internal/recovery/journal"
)

// journaled notes the transaction cut in a record that has reached the bucket.
func (k *checker) journaled(key string) {
	if !k.sim.cfg.transacts() {
		return
	}
	body, _, ok := k.sim.mem.body(key)
	if !ok {
		return
	}
	r, err := journal.Decode(body)
	if err != nil {
		k.violated("format", "journal record %s: %v", key, err)
		return
	}
	if r.Cut != nil {
		k.txns.cuts = append(k.txns.cuts, r.Cut)
		if r.Cut.OffsetsSince != 0 {
			k.sim.cover.hit("cut without dormant offsets")
		}
	}
}

// noteSafeCommits precedes a loss of commits. It marks the transactions that must survive it: those
// that had committed in a cut whose mirrored rows are all published.
func (k *checker) noteSafeCommits() {
	unpublished := func(end journal.ChainEnd) bool { return k.rows[end.Chain].NextSeq < end.Next }
	for _, cut := range k.txns.cuts {
		if slices.ContainsFunc(cut.Mirrored, unpublished) {
			continue
		}
		for _, t := range k.txns.all {
			if !t.committed() {
				continue
			}
			n := t.decision.number
			head := &cut.Heads[n.Lane()]
			if _, open := head.Find(n); !open && n < head.Next {
				t.inBucket = true
			}
		}
	}
}

// mayBeUndone reports whether the catalog may lack a commit that was acknowledged.
func (k *checker) mayBeUndone(t *transaction) bool {
	if !k.sim.cfg.mirror || !k.sim.back.commitsLost {
		return false
	}
	// A rebuild cannot use a cut whose last rows were destroyed.
	destroyed := slices.ContainsFunc(k.model.records, func(r *record) bool { return r.destroyed })
	return k.excused(exemptUndoneCommit, !t.inBucket) || k.excused(exemptDestroyed, destroyed)
}
