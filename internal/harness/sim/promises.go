package sim

import (
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// promises are the responses that must hold in every catalog that is not detectably stale.
type promises struct {
	trims  map[string]segment.Pos
	terms  map[segment.Chain]segment.Term // the highest that acknowledged a row
	tokens map[token]*record
}

type token struct {
	termOf
	seq segment.Seq
}

func newPromises() promises {
	return promises{map[string]segment.Pos{}, map[segment.Chain]segment.Term{}, map[token]*record{}}
}

// issued records the token of an acknowledged row. Sim.applying is held.
func (k *checker) issued(p *process, r *record) {
	t := token{termOf{r.chain, r.term}, r.seq}
	if other := k.promised.tokens[t]; other != nil && other != r {
		k.violated("I8", "chain %s term %d seq %d was issued for both %q and %q", r.chain, r.term, r.seq, short(other.payload), short(r.payload))
	}
	k.promised.tokens[t] = r
	// A writer may restart while the bucket rejects the witness. Its tokens are checked anyway.
	if r.term > k.promised.terms[r.chain] && !k.excused(exemptUnwitnessedTerm, p.witnessFailed.Load()) {
		k.promised.terms[r.chain] = r.term
		k.sim.cat.View(k.promisesKept)
	}
}

// trimAcknowledged records the result of a successful trim or delete.
func (k *checker) trimAcknowledged(s catalog.Stream) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	k.promised.trims[s.Name] = segment.Later(k.promised.trims[s.Name], s.LiveFrom)
	k.sim.cat.View(k.promisesKept)
}

func (k *checker) promisesKept(v memory.View) {
	if k.excusedAsStale() {
		return
	}
	for _, name := range sortedKeys(k.promised.trims) {
		if s, want := v.Stream(name), k.promised.trims[name]; s != nil && k.liveFrom(v, name).Less(want) {
			k.violated(ruleRollback, "stream %q was trimmed to %s, and is live from %s again", name, want, s.LiveFrom)
		}
	}
	for row := range v.Chains() {
		if want := k.promised.terms[row.Chain]; !row.Closed && row.Term < want {
			k.violated(ruleRollback, "chain %s acknowledged rows in term %d, which the catalog can issue again", row.Chain, want)
		}
	}
}

// everStored checks a row from a read that overlapped a rollback or a rebuild.
func (k *checker) everStored(p *process, stream string, rows []got) {
	for _, r := range rows {
		n, sum := k.model.stream(stream).span(r.at, r.at)
		found := n == 1 && sum == r.sum || slices.Contains(k.mirror.dropped, droppedRow{past{stream, r.sum}, r.at})
		for c, lost := range k.sim.back.lost {
			found = found || c.Epoch == r.at.Epoch && lost[r.at.Seq].past == past{stream, r.sum}
		}
		if !found {
			k.violated("I7", "%s read a row of %q at %s that was never stored there", p.name, stream, r.at)
		}
	}
}
