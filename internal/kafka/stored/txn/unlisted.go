package txn

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// LocateOpen is ReadOpen for a caller that must know where all open rows can be (I14). A failover can lose
// the request that added a partition and keep the rows, so it also sets Producer.MayLackPartitions.
// It makes further queries only while a transaction from an earlier database session is unchecked.
func LocateOpen(ctx context.Context, cat catalog.Catalog, heads *Heads) ([]Producer, error) {
	running := heads.Running()
	if len(running) == 0 {
		return nil, nil
	}
	session := heads.Lanes[running[0].Number.Lane()].Session
	if heads.checkedIn(session) {
		open, err := ReadOpen(catalog.Within(ctx, session), cat, running)
		if !errors.Is(err, catalog.ErrSessionEnded) {
			return open, err
		}
	}
	open, err := ReadOpen(ctx, cat, running)
	if err != nil {
		return nil, err
	}
	rule, err := lostcommits.Read(ctx, cat) // second, so that it covers any failover before the records were read
	if err != nil {
		return nil, err
	}
	var lanes [Lanes]Head
	for l := range Lane(Lanes) {
		lanes[l] = heads.preview(l, rule)
	}
	for i := range open {
		head := &lanes[open[i].Number.Lane()]
		r, _ := head.Find(open[i].Number)
		open[i].MayLackPartitions = head.mayLackPartitions(r)
	}
	return open, nil
}

// VoidLostBegins moves lanes to the current database session, if a failover may have lost the begin of
// a transaction that has rows. Until then such a transaction reads as Open, but LocateOpen cannot find it.
// It reports whether heads is now outdated.
func VoidLostBegins(ctx context.Context, cat catalog.Catalog, heads *Heads) (outdated bool, _ error) {
	if !heads.Used() {
		return false, nil
	}
	session, err := cat.Session(ctx)
	if err != nil {
		return false, err
	}
	inEarlierSession := func(h Head) bool { return h.Next != 0 && h.Session != session }
	if !slices.ContainsFunc(heads.Lanes[:], inEarlierSession) {
		return false, nil
	}
	rule, err := lostcommits.Read(ctx, cat)
	if err != nil {
		return false, err
	}
	for l := range Lane(Lanes) {
		if h := heads.Lanes[l]; !inEarlierSession(h) || !rule.Possible(h.Server) {
			continue
		}
		// Change enters the session, and so there is nothing to edit.
		if err := Change(ctx, cat, l, func(context.Context, *Update) error { return nil }); err != nil {
			return false, err
		}
		outdated = true
	}
	return outdated, nil
}

// checkedIn reports whether every open transaction began in a session, or was checked in it.
func (h *Heads) checkedIn(session catalog.Session) bool {
	for i := range h.Lanes {
		lane := &h.Lanes[i]
		for _, r := range lane.Open {
			unchecked := lane.Unchecked && r.Incomplete
			if unchecked || lane.Session != session {
				return false
			}
		}
	}
	return true
}

// preview returns a head as its coordinator would store it. The stored one may not show a failover or a loss yet.
func (h *Heads) preview(l Lane, rule lostcommits.Rule) Head {
	u := NewUpdate(nil, h.Lanes[l], h.Now)
	if u.Head.Session == rule.Server.Session {
		u.NoteEvidence(rule.Server)
	} else {
		u.enter(rule)
	}
	return u.Head
}

// mayLackPartitions is false in a checked lane, whose coordinator has aborted the transactions that lost requests.
func (h *Head) mayLackPartitions(r Running) bool {
	return h.Unchecked && h.LossPossible && r.InDoubt()
}

// lossFoundSince reports whether new evidence puts partitions in doubt that LocateOpen may have trusted.
func (h *Heads) lossFoundSince(earlier *Heads) bool {
	for i := range h.Lanes {
		was, now := &earlier.Lanes[i], &h.Lanes[i]
		newEvidence := was.Next != 0 && was.LossFoundIn != now.LossFoundIn
		if newEvidence && slices.ContainsFunc(now.Open, now.mayLackPartitions) {
			return true
		}
	}
	return false
}
