package cleaner

import (
	"context"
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

// findAborted reads the planned rows of partitions of any topic, and returns rewrites of the refs that
// have rows of some transactions. A partition that cannot be read gets its Err set.
func findAborted(ctx context.Context, scan cleaned.Scanner, partitions []*Partition, aborted map[txn.Number]bool) (rewrites []cleaned.Rewrite, _ error) {
	dead := func(_ segment.Epoch, row *segment.Row) bool { return aborted[transactionOf(row)] }
	scans := make([]*cleaned.Scan, len(partitions))
	for i, p := range partitions {
		p.refs = make([]refCount, len(p.Plan.Refs))
		scans[i] = &cleaned.Scan{Plan: p.Plan, After: p.After, Visit: func(ref int, row *segment.Row) bool {
			if dead(0, row) {
				p.refs[ref].dead++
			}
			return true
		}}
	}
	if err := scan(ctx, scans); err != nil {
		return nil, err
	}
	for i, p := range partitions {
		if p.Err = scans[i].Err; p.Err != nil || p.DeadRows() == 0 {
			continue
		}
		w := cleaned.Rewrite{Plan: p.Plan, Dead: dead}
		w.Plan.Refs = nil
		for k, r := range p.Plan.Refs {
			if n := p.refs[k].dead; n > 0 {
				w.Plan.Refs, w.KeptBytes = append(w.Plan.Refs, r), w.KeptBytes+r.Bytes-r.Bytes/int64(r.Rows)*int64(n)
			}
		}
		rewrites = append(rewrites, w)
	}
	return rewrites, nil
}
