package rebuild

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// continues reports whether a stale catalog's cut has every outcome of its generation's newest other cut.
func (c *storedCut) continues(cuts []*storedCut) bool {
	others := slices.DeleteFunc(slices.Clone(cuts), func(other *storedCut) bool { return other == c || other.history != c.history })
	if len(others) == 0 {
		return true
	}
	slices.SortStableFunc(others, compareCuts)
	hidden, _ := joinRanges(others)
	newest := others[len(others)-1]
	for l := range newest.Heads {
		was := &newest.Heads[l]
		if was.Next == 0 || c.Heads[l].Continues(was) {
			continue
		}
		// A lane also jumps after a database restart that lost nothing, so only its outcomes can tell.
		if !c.hasEnded(was) || !c.hidesTheSame(was, hidden) {
			return false
		}
	}
	return true
}

// hasEnded reports whether c is later than a head, and has an outcome for all that had ended in it.
func (c *storedCut) hasEnded(was *txn.Head) bool {
	now := &c.Heads[was.Lane]
	if now.Serial <= was.Serial || now.Next < was.Next || now.Forgets < was.Forgets {
		return false
	}
	return !slices.ContainsFunc(now.Open, func(r txn.Running) bool { return was.Ended(r.Number) })
}

// hidesTheSame compares a full cut with the ranges of an earlier head, for the transactions that had ended then.
func (c *storedCut) hidesTheSame(was *txn.Head, hidden map[txn.Number]journal.Hidden) bool {
	kept := map[txn.Number]bool{}
	for _, h := range c.hidden {
		if h.Last.Lane() != was.Lane || !was.Ended(h.First) {
			continue
		}
		if earlier, ok := hidden[h.Last]; !ok || earlier.First != h.First {
			return false
		}
		kept[h.Last] = true
	}
	for n := range hidden {
		mayBeForgotten := n <= c.Heads[was.Lane].Forgotten
		if n.Lane() == was.Lane && !kept[n] && !mayBeForgotten {
			return false
		}
	}
	return true
}
