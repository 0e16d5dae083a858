package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// recentTransactions bounds laneCursor.Recent.
const recentTransactions = 64

// laneCursor remembers the transactions of a lane that have exported rows. A rebuild or a lossy failover
// hides all numbers from some point on, which the highest exported one reveals, and those that were open then.
type laneCursor struct {
	// Recent has the highest numbers, in order. The others are between First and Older, inclusive.
	Recent []txn.Number `json:"recent"`
	First  txn.Number   `json:"first,omitempty"`
	Older  txn.Number   `json:"older,omitempty"`
	// Jumped and Void are the lane's last jump and its single void numbers, as of the latest check.
	Jumped txn.Number   `json:"jumped,omitempty"`
	Void   []txn.Number `json:"void,omitempty"`
}

func (l *laneCursor) add(n txn.Number) {
	i, found := slices.BinarySearch(l.Recent, n)
	if found {
		return
	}
	l.Recent = slices.Insert(l.Recent, i, n)
	if len(l.Recent) > recentTransactions {
		lowest := l.Recent[0]
		l.First, l.Older = min(cmp.Or(l.First, lowest), lowest), max(l.Older, lowest)
		l.Recent = slices.Delete(l.Recent, 0, 1)
	}
}

// check drops and counts the recent transactions that are now hidden, and reports whether an older one may be.
// An open one is not undone, because an index or a backup can lack its outcome.
func (l *laneCursor) check(view *txn.View, lane txn.Lane) (undone int, possible bool) {
	before := len(l.Recent)
	l.Recent = slices.DeleteFunc(l.Recent, func(n txn.Number) bool { return view.Of(n).Hidden() })
	jumped := view.Lanes[lane].Jumped
	for _, hidden := range view.Ranges[lane] {
		single := hidden.First == hidden.Last
		if !hidden.Void || slices.Contains(l.Void, hidden.First) || !single && hidden.Last < l.Jumped {
			continue
		}
		if single {
			l.Void = append(l.Void, hidden.First)
		}
		coversOlder := l.Older != 0 && hidden.First <= l.Older && l.First <= hidden.Last
		possible = possible || coversOlder && jumped > l.Jumped
	}
	l.Jumped = max(l.Jumped, jumped)
	return before - len(l.Recent), possible
}

// loadOutcomes makes no query for an export of plain streams.
func (r *run) loadOutcomes(ctx context.Context, outcomes *txn.Outcomes) (err error) {
	if len(r.cursor.Lanes) > 0 || r.hasPartitions {
		r.outcomes, err = outcomes.Refresh(ctx)
	}
	return err
}

// noteTransaction takes the number of an exported record, or zero.
func (r *run) noteTransaction(n txn.Number) {
	if n == 0 {
		return
	}
	l := r.cursor.Lanes[n.Lane()]
	if l == nil {
		l = &laneCursor{}
		l.check(r.outcomes, n.Lane()) // what is already void was never exported
		if r.cursor.Lanes == nil {
			r.cursor.Lanes = map[txn.Lane]*laneCursor{}
		}
		r.cursor.Lanes[n.Lane()] = l
	}
	l.add(n)
}

// checkTransactions reports each undoing of exported transactions once.
func (r *run) checkTransactions() []Stale {
	undone, possible := 0, false
	for lane := range txn.Lane(txn.Lanes) {
		if l := r.cursor.Lanes[lane]; l != nil {
			count, older := l.check(r.outcomes, lane)
			undone, possible = undone+count, possible || older
		}
	}
	const effect = "their records stay in the files, and appear twice if they are sent again"
	switch {
	case undone > 0:
		return []Stale{{Cause: TransactionsUndone, Certainty: Certain, Message: fmt.Sprintf("a rebuild or database failover undid at least %d of the exported Kafka transactions; %s", undone, effect)}}
	case possible:
		return []Stale{{Cause: TransactionsUndone, Certainty: Possible, Message: "a rebuild or database failover undid Kafka transactions that may have been exported; if so, " + effect}}
	}
	return nil
}
