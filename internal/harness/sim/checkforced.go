package sim

import (
	"context"
	"encoding/json"
	"path"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// forcedDelete is a forced delete that has stopped waiting for a chain's owner.
type forcedDelete struct {
	stranded.Forced
	pending   bool
	attempted int // rows, when it was last pending
	// judged means that an owner has found it, with a disk that was in contact for these rows.
	judged    bool
	inContact stranded.DeleteBound
	// version is the record's. The other fields are from its last change, after which the owner lists the rows.
	version  int64
	examined segment.Seq // the chain's next seq
	era      int
}

func (f *forcedDelete) concerns(r *record) bool {
	return r.chain == f.Chain() && r.term <= f.Term && f.Matches(r.stream)
}

// readForced follows each change of a forced delete by p and, with nil, a rollback.
func (k *checker) readForced(p *process) {
	stored, err := stranded.ListForced(context.Background(), k.sim.cat)
	if err != nil {
		k.violated("format", "%v", err)
	}
	for _, f := range k.forced {
		if f.pending {
			f.pending, f.attempted = false, len(k.model.records)
			if p != nil && !slices.ContainsFunc(stored, func(now stranded.Forced) bool { return now.Key == f.Key }) {
				k.keptReported(f)
			}
		}
	}
	for _, now := range stored {
		if now.State != stranded.Committed {
			continue
		}
		i := slices.IndexFunc(k.forced, func(f *forcedDelete) bool { return f.Key == now.Key })
		if i < 0 {
			i, k.forced = len(k.forced), append(k.forced, &forcedDelete{Forced: now})
			k.sim.cover.hitLocked(k.sim, "forced delete stopped waiting")
		}
		f := k.forced[i]
		if r, _ := k.sim.cat.GetState(context.Background(), f.Key); p == nil {
			f.version, f.era = r.Version, -1
		} else if r.Version != f.version {
			f.version, f.examined, f.era = r.Version, k.rows[f.Chain()].NextSeq, k.era()
		}
		switch f.pending = true; {
		case now.Cut == nil:
			f.judged, f.inContact = false, stranded.DeleteBound{}
		case f.Cut != nil: // the owner responded during the wait
			f.inContact = stranded.DeleteBound{Term: f.Term}
		case p == nil: // a restored cut is not the next process's
			f.judged = true
		case !f.judged && p.machine != nil:
			f.judged, f.inContact = true, p.machine.inContact(f.Chain())
		}
	}
}

// keptReported checks that each stream in which a completed delete leaves rows of its terms has an event and an alarm.
func (k *checker) keptReported(f *forcedDelete) {
	if k.excusedAsStale() || k.excusedSince(f.era) { // the events may be lost
		return
	}
	ctx, events := context.Background(), map[string]bool{}
	for after, more := int64(0), true; more; {
		page, _ := k.sim.cat.AuditRows(ctx, after, 0)
		for _, e := range page {
			after, events[e.Kind+e.Subject] = e.Seq, true
		}
		more = len(page) > 0
	}
	terms, _ := k.sim.cat.Terms(ctx, f.Chain())
	refs, _ := k.sim.cat.ChainRefs(ctx, f.Chain(), f.From, 0)
	for _, ref := range refs {
		late := slices.ContainsFunc(terms, func(t catalog.TermRow) bool { return t.Term <= f.Term && t.First != 0 && ref.Last <= t.LastSeq })
		if s, err := k.sim.cat.Stream(ctx, ref.Stream); err != nil || !late || ref.Last >= f.examined || !f.Matches(s.Name) || ref.LastPos().Less(s.LiveFrom) {
			continue
		}
		named := events[stranded.KeptEvent+ref.Stream] || events[stranded.KeptEvent+"(purged)"] // an earlier purge can finish meanwhile
		if !named || !events[stranded.KeptAlarm+f.Chain().String()] {
			k.violated(ruleFinal, "the forced delete %s kept %s of %q, and did not report it", f.Key, ref.LastPos(), ref.Stream)
		}
	}
}

// inContact returns the rows that a disk accepted in contact. Before is 0 if that was never lost.
func (m *machine) inContact(chain segment.Chain) stranded.DeleteBound {
	var note struct {
		Term   segment.Term `json:"term"`
		Before segment.Seq  `json:"lost_at"`
	}
	if b, err := wal.ReadFile(m.disk, path.Join("/", m.name, chain.String(), "contact.json"), 1<<10); err != nil || json.Unmarshal(b, &note) != nil {
		return stranded.DeleteBound{}
	}
	return stranded.DeleteBound(note)
}

// outlivesForced reports whether a row that was published after a forced delete may be live: until an
// owner has completed that, and afterwards if its disk did not accept the row in contact. Status
// reports both; see keptReported.
func (k *checker) outlivesForced(r *record) bool {
	inPlace := r.at == r.seq || r.batch != nil && !r.entry.salvaged // a Kafka producer learns no seq
	return r.removedEarly && r.in == r.chain && inPlace && slices.ContainsFunc(k.forced, func(f *forcedDelete) bool {
		proven := r.term <= f.inContact.Term && (f.inContact.Before == 0 || r.at < f.inContact.Before)
		return f.concerns(r) && r.at >= f.From && (f.pending || !proven)
	})
}

// precedesForced reports whether the i-th row was attempted before a forced delete of it was completed.
func (k *checker) precedesForced(i int) bool {
	return slices.ContainsFunc(k.forced, func(f *forcedDelete) bool { return f.concerns(k.model.records[i]) && (f.pending || i < f.attempted) })
}
