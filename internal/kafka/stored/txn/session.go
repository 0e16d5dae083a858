package txn

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// MaxTimeout is the longest timeout of a transaction. It is the default of Flink's sink.
const MaxTimeout = time.Hour

// maxIntact bounds Head.Intact. A producer that last wrote in an older session is in doubt again.
const maxIntact = 8

// enter moves the lane to a new database session. It always jumps, because even a lossless failover
// can undo a begin that was visible but not acknowledged.
func (u *Update) enter(rule lostcommits.Rule) {
	h := &u.Head
	lossPossible := rule.Possible(h.Server)
	u.NoteEvidence(rule.Server)
	h.Unchecked, h.LossPossible = u.Unchecked(), u.InDoubt() // a change ends no doubt about an earlier one
	if h.LossPossible && !lossPossible {
		h.Intact = slices.Concat(h.Intact[max(0, len(h.Intact)+1-maxIntact):], []catalog.Session{h.Session})
	} else {
		h.Intact = nil
	}
	if h.IDs > 0 && !h.Released {
		h.Unchecked = true
		h.LossPossible = h.LossPossible || lossPossible
	}
	h.Server, h.SessionSince = rule.Server, u.Now
	u.Jump(0)
	for i := range h.Open {
		r := &h.Open[i]
		r.Incomplete, r.Trusted = true, !r.InDoubt() && !lossPossible
	}
}

// NoteEvidence withdraws the lane's trust in a restart or failover, if a loss has been found since.
func (u *Update) NoteEvidence(current lostcommits.Server) {
	h := &u.Head
	if h.LossFoundIn == current.LossFoundIn {
		return
	}
	h.LossFoundIn, h.LossPossible, u.headChanged = current.LossFoundIn, h.Unchecked, true
	h.Intact = nil
	for i := range h.Open {
		h.Open[i].Trusted = false
	}
}

// Unchecked reports whether the session has changed, and no coordinator from before the change has compared
// the lane with what it acknowledged. That matters until every transaction from before has timed out.
func (u *Update) Unchecked() bool {
	if !u.Head.Unchecked {
		return false
	}
	recent := u.Now.Sub(u.Head.SessionSince) < MaxTimeout
	return recent || slices.ContainsFunc(u.Head.Open, func(r Running) bool { return r.Incomplete })
}

// InDoubt reports whether the database may have lost requests of producers that are not fenced yet.
func (u *Update) InDoubt() bool { return u.Unchecked() && u.Head.LossPossible }

// Doubts reports whether InDoubt applies to a producer that last changed its record in an earlier session.
func (u *Update) Doubts(p *Producer) bool {
	return u.InDoubt() && !slices.Contains(u.Head.Intact, p.Session)
}

// MarkChecked records that those producers are fenced.
func (u *Update) MarkChecked() {
	u.headChanged = u.headChanged || u.Head.Unchecked
	u.Head.Unchecked, u.Head.LossPossible, u.Head.Intact = false, false, nil
}

// Release sets Head.Released.
func (u *Update) Release() {
	if u.Head.IDs > 0 && !u.Head.Released {
		u.Head.Released, u.headChanged = true, true
	}
}

// Resume clears Head.Released. Every update by a coordinator includes it.
func (u *Update) Resume() {
	if u.Head.Released {
		u.Head.Released, u.Head.Resumed, u.headChanged = false, u.Head.Serial, true
	}
}
