package rebuild

import (
	"slices"

	"github.com/strandline/strandline/segment"
)

// markedLosses is what the deployment already knew to be lost. Without Options.AcceptMarkedLosses,
// it has only the chains whose finding an operator has accepted.
type markedLosses struct {
	ranges map[*track]intervals         // marked by an earlier rebuild
	epochs map[segment.Epoch]bool       // that have a marked or accepted loss, or that a rebuild closed
	fences map[segment.Chain]segment.ID // the last position of each chain
}

// findMarkedLosses must precede takeEstimates, which removes some of their spans.
func (r *run) findMarkedLosses() *markedLosses {
	marked := &markedLosses{ranges: map[*track]intervals{}, epochs: map[segment.Epoch]bool{}, fences: map[segment.Chain]segment.ID{}}
	for _, c := range r.ordered {
		if !r.AcceptMarkedLosses && !c.earlier.Accepted {
			continue
		}
		marked.fences[c.Chain] = c.row.AbsorbedEnd - 1
		if c.known.Rebuilt() {
			marked.epochs[c.Epoch] = true
		}
		for _, t := range c.tracks {
			var lost intervals
			for _, s := range t.spans[t.outdated:] {
				if s.key == "" || s.accepted != nil {
					lost = append(lost, interval{s.first, s.last + 1})
				}
			}
			if len(lost) > 0 {
				marked.ranges[t], marked.epochs[c.Epoch] = lost.merged(), true
			}
		}
	}
	return marked
}

// isAccepted reports whether a range was already marked in full.
func (r *run) isAccepted(m *Missing) bool {
	located := m.Stream != "" && m.Last != 0
	return located && len(r.report.marked.ranges[r.trackOf(m)].gaps(interval{m.First, m.Last + 1})) == 0
}

// acceptMarkedLosses moves the accepted ranges from Missing to Accepted.
func (r *run) acceptMarkedLosses(rep *Report) {
	missing := []Missing{}
	for _, m := range rep.Missing {
		if r.isAccepted(&m) {
			m.Reason = "marked as lost by an earlier rebuild or restore"
			rep.Accepted = append(rep.Accepted, m)
		} else {
			missing = append(missing, m)
		}
	}
	rep.Missing, rep.Verified = missing, rep.lossesKnown && len(missing) == 0
	rep.marked.ranges = nil // they would keep the whole scan in memory
}

// AcceptDamage turns into notes the damaged objects that remain from accepted losses. It does so only if
// every other row was found, and only for the keys that eligible allows. It needs Options.AcceptMarkedLosses.
func (r *Report) AcceptDamage(eligible func(key string) bool) {
	if !r.Verified || r.marked == nil {
		return
	}
	r.Damaged = slices.DeleteFunc(r.Damaged, func(d Damaged) bool {
		accepted := r.marked.accountsFor(d.Key) && eligible(d.Key)
		if accepted {
			r.Notes = append(r.Notes, d.Key+" is missing or corrupt, but its rows are already marked as lost, deleted or stored elsewhere.")
		}
		return accepted
	})
	r.Notes = slices.Compact(r.Notes)
}

// accountsFor reports whether an object is in an epoch with earlier losses, and the loss of its rows would be noticed.
func (l *markedLosses) accountsFor(key string) bool {
	k, err := segment.ParseKey(key)
	if err != nil || !l.epochs[k.Chain.Epoch] {
		return false
	}
	if k.Kind == segment.KeySlot {
		return k.ID < l.fences[k.Chain]
	}
	return k.Kind == segment.KeyStream || k.Kind == segment.KeyPack
}
