package cleaner

import (
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// maxAwaited bounds Partition.Awaited.
const maxAwaited = 64

// Outcomes returns txn.Open for a transaction whose outcome a failover or rebuild could still change.
// Nil knows no outcome.
type Outcomes func(txn.Number) txn.Outcome

// Of returns txn.Committed for zero.
func (o Outcomes) Of(n txn.Number) txn.Outcome {
	switch {
	case n == 0:
		return txn.Committed
	case o == nil:
		return txn.Open
	}
	return o(n)
}

func transactionOf(row *segment.Row) txn.Number { return txn.Number(records.TransactionIn(row.Txn)) }

// stopAt ends the cleaning before a row of an open transaction, unless it ends earlier anyway.
func (p *Partition) stopAt(at segment.Pos, n txn.Number) {
	if !p.target.Less(at) {
		p.target, p.Awaited = p.reached, []txn.Number{n}
	} else if k := len(p.Awaited); k > 0 && !slices.Contains(p.Awaited, n) {
		p.Awaited = append(p.Awaited[:min(k, maxAwaited-1)], n)
	}
}

// catchUp makes two cleanings count as a complete one, if an open transaction stopped the first. A
// partition that always ends in one would otherwise stay due by its lag, and be rewritten at every check.
func (p *Partition) catchUp() {
	switch stopped := p.Stopped != (cleaned.Sighting{}); {
	case stopped && !p.reached.Less(p.Stopped.Last):
		if p.reached.Less(p.Eligible.Last) {
			p.Eligible = p.Stopped
		}
		p.Stopped = cleaned.Sighting{}
	case !stopped && len(p.Awaited) > 0:
		p.Stopped = p.Eligible
	}
}
