//go:build unix

package cluster

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// watch polls the catalog for values that must never decrease (I6), and remembers the
// compacted objects.
type watch struct {
	*run
	was     map[string]uint64
	settled map[string]bool
	owners  map[segment.Chain]segment.UUID
	fenced  map[segment.Chain][]time.Time // by term: when a later term was first seen to have a slot
}

func newWatch(r *run) *watch {
	return &watch{run: r, was: map[string]uint64{}, settled: map[string]bool{}, owners: map[segment.Chain]segment.UUID{}, fenced: map[segment.Chain][]time.Time{}}
}

func (w *watch) poll() {
	w.catalogMu.RLock()
	defer w.catalogMu.RUnlock()
	for _, row := range retry(w.run, "read the chains", w.catalog.Chains) {
		w.chainRow(&row)
	}
	for name := range w.ledger.streams {
		s := w.stream(name)
		w.rises("live_from of "+name, uint64(posOf(s.LiveFrom)))
		w.rises("tip of "+name, uint64(posOf(s.Last)))
	}
	for key, settled := range retry(w.run, "read the refs", w.namedKeys) {
		if settled && !w.settled[key] {
			w.settled[key] = true
			w.add("objects compacted", 1)
		}
	}
}

func (w *watch) chainRow(row *catalog.ChainRow) {
	values := map[string]uint64{
		"term": uint64(row.Term), "absorbed_end": uint64(row.AbsorbedEnd), "rewritten": uint64(row.Rewritten),
		"condemned": uint64(row.Condemned), "trimmed": uint64(row.Trimmed), "next seq": uint64(row.NextSeq), "watermark": uint64(row.WatermarkSeq),
	}
	for _, k := range row.Consumers {
		values["cursor "+k.Name] = uint64(k.Cursor)
		w.ledger.holds(consumerKey(row.Shard, k.Name))
	}
	for what, v := range values {
		w.rises(what+" of chain "+row.Chain.String(), v)
	}
	if row.Trimmed > row.Condemned || row.Condemned > row.Rewritten || row.Rewritten > row.AbsorbedEnd {
		w.complain("I6: the cursors of chain %s are out of order: %v", row.Chain, values)
	}
	if was := w.owners[row.Chain]; was != (segment.UUID{}) && was != row.Owner {
		w.add("takeovers", 1)
	}
	w.owners[row.Chain] = row.Owner
	for segment.Term(len(w.fenced[row.Chain])) < row.LastTerm {
		w.fenced[row.Chain] = append(w.fenced[row.Chain], time.Now())
	}
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	if may := w.ledger.slowest[row.Shard]; pos(row.WatermarkSeq) > may {
		w.complain("loss: the watermark of shard %d is %d, its slowest consumer has acknowledged %v", row.Shard, row.WatermarkSeq, may)
		w.ledger.slowest[row.Shard] = pos(row.WatermarkSeq) // report it once
	}
}

func (w *watch) rises(what string, v uint64) {
	if was := w.was[what]; v < was {
		w.complain("I6: %s went back from %d to %d", what, was, v)
	}
	w.was[what] = v
}

// storedAfterFence reports whether a slot reached the bucket after a later term had published one.
func (w *watch) storedAfterFence(c segment.Chain, term segment.Term, stored time.Time) bool {
	return term < segment.Term(len(w.fenced[c])) && stored.After(w.fenced[c][term])
}
