package cleaner

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

const (
	// A ref below tinyRefBytes joins any rewrite of its partition, so that refs do not accumulate.
	tinyRefBytes = 64 << 10
	// Cleaning replaces tail-fill: it merges dirty stream objects below smallRefBytes, if there are mergeRefs.
	smallRefBytes = 32 << 20
	mergeRefs     = 8
)

// decision is what the passes have found in a partition.
type decision struct {
	bases         map[segment.Epoch]uint64 // a base plus a seq orders the rows of all epochs
	reached       segment.Pos              // the last row that was indexed
	indexed       bool                     // up to the target
	marked        bool                     // up to reached
	replaced      runs
	refs          []refCount // of the refs up to reached
	offset        int64
	newTombstones bool
}

type refCount struct {
	dead      int
	keptBytes int64
}

// Decide finds the dead rows of due partitions. Each pass indexes as many dirty keys as fit in
// keyBytes, and marks the rows that they replace. Passes only read, so more keys do not cause more
// writes, until the marks take half of keyBytes. A partition that cannot be read gets its Err set.
func Decide(ctx context.Context, scan cleaned.Scanner, partitions []*Partition, keyBytes int64) (passes int, _ error) {
	var rows uint64
	for _, p := range partitions {
		rows += p.begin()
	}
	pending, err := search(ctx, scan, partitions)
	if err != nil || len(pending) == 0 {
		return 0, err
	}
	table := newKeyTable(rows, keyBytes)
	for marks := int64(0); len(pending) > 0 && marks <= keyBytes/2; passes++ {
		table.reset()
		n, err := index(ctx, scan, pending, table)
		if err == nil {
			err = mark(ctx, scan, pending[:n], table)
		}
		if err != nil {
			return passes, err
		}
		pending, marks = slices.DeleteFunc(pending, func(p *Partition) bool { return p.indexed || p.Err != nil }), 0
		for _, p := range partitions {
			marks += p.replaced.bytes()
		}
	}
	return passes, nil
}

// minRecordBytes is less than the row of any Kafka record takes in a chunk's raw bytes.
const minRecordBytes = 8

// begin returns an upper bound of the dirty rows.
func (p *Partition) begin() (rows uint64) {
	p.decision = decision{bases: map[segment.Epoch]uint64{}, reached: p.Through}
	for i := range p.Plan.Refs {
		r, before := &p.Plan.Refs[i], &p.Plan.Refs[max(i-1, 0)]
		if r.Epoch != before.Epoch {
			p.bases[r.Epoch] = p.bases[before.Epoch] + uint64(before.Last)
		}
		switch {
		case !p.Through.Less(r.LastPos()):
		case r.Codec.HasGaps(): // the holes of an import count in r.Rows
			rows += min(r.Rows, uint64(r.Raw)/minRecordBytes+1)
		default:
			rows += r.Rows
		}
	}
	return rows
}

func (p *Partition) posOf(ref int, row *segment.Row) segment.Pos {
	return segment.Pos{Epoch: p.Plan.Refs[ref].Epoch, Seq: row.Seq}
}

func (p *Partition) order(at segment.Pos) uint64 { return p.bases[at.Epoch] + uint64(at.Seq) }

func isTombstone(row *segment.Row) bool {
	var r topic.Record
	return len(row.Payload) == 0 && r.Decode(row) && r.Key != nil && r.Value == nil
}

// expired keeps the last row, which holds the next offset.
func (p *Partition) expired(at segment.Pos, row *segment.Row) bool {
	return !p.Expired.Less(at) && at.Less(p.Stream.Last) && isTombstone(row)
}

// search returns the partitions to clean: all but those that are due BySearch and have no dirty tombstone.
func search(ctx context.Context, scan cleaned.Scanner, partitions []*Partition) (pending []*Partition, _ error) {
	scans, wanted := make([]*cleaned.Scan, len(partitions)), make([]bool, len(partitions))
	for i, p := range partitions {
		if scans[i], wanted[i] = new(cleaned.Scan), p.Reason != BySearch; !wanted[i] {
			scans[i] = &cleaned.Scan{Plan: p.Plan, After: segment.Later(p.Through, p.Searched.Last), Visit: func(_ int, row *segment.Row) bool {
				wanted[i] = wanted[i] || isTombstone(row)
				return true
			}}
		}
	}
	if err := scan(ctx, scans); err != nil {
		return nil, err
	}
	for i, p := range partitions {
		if p.Err = scans[i].Err; p.Err == nil && wanted[i] {
			pending = append(pending, p)
		} else {
			p.reached, p.indexed = p.target, true
		}
	}
	return pending, nil
}

// index adds dirty keys until the table is full, and returns how many partitions it has begun.
func index(ctx context.Context, scan cleaned.Scanner, partitions []*Partition, table *keyTable) (int, error) {
	scans := make([]*cleaned.Scan, len(partitions))
	var r topic.Record
	for i, p := range partitions {
		scans[i] = &cleaned.Scan{Plan: p.Plan, After: p.reached, Visit: func(ref int, row *segment.Row) bool {
			at, n := p.posOf(ref, row), transactionOf(row)
			outcome := p.Outcomes.Of(n)
			if outcome == txn.Open {
				p.stopAt(at, n)
			}
			if p.target.Less(at) {
				return true
			}
			if outcome == txn.Committed && r.Decode(row) && r.Key != nil && !table.put(i, r.Key, p.order(at)) {
				return false
			}
			p.reached = at
			return true
		}}
	}
	if err := scan(ctx, scans); err != nil {
		return 0, err
	}
	for i, p := range partitions {
		if p.Err, p.indexed = scans[i].Err, scans[i].Done; p.indexed {
			p.reached = p.target
		} else if p.Err == nil {
			return i + 1, nil
		}
	}
	return len(partitions), nil
}

// mark reads the partitions from their start, and adds the rows that the table's keys replace.
func mark(ctx context.Context, scan cleaned.Scanner, partitions []*Partition, table *keyTable) error {
	scans := make([]*cleaned.Scan, len(partitions))
	for i, p := range partitions {
		scans[i] = p.marking(func(key []byte) uint64 { return table.find(i, key).at })
	}
	if err := scan(ctx, scans); err != nil {
		return err
	}
	for i, p := range partitions {
		p.Err, p.marked = scans[i].Err, scans[i].Done
	}
	return nil
}

func (p *Partition) marking(lastOf func(key []byte) uint64) *cleaned.Scan {
	plan, before := p.Plan, p.replaced
	if n := slices.IndexFunc(plan.Refs, func(r catalog.Ref) bool { return p.reached.Less(r.FirstPos()) }); n >= 0 {
		plan.Refs = plan.Refs[:n]
	}
	p.replaced, p.refs, p.newTombstones = runs{}, make([]refCount, len(plan.Refs)), false
	var r topic.Record
	return &cleaned.Scan{Plan: plan, Err: p.Err, Visit: func(ref int, row *segment.Row) bool {
		at := p.posOf(ref, row)
		order, numbered := p.order(at), !p.reached.Less(at) && r.Decode(row)
		replaced := numbered && r.Key != nil && (lastOf(r.Key) > order || before.has(order))
		if numbered {
			p.offset, replaced = r.Offset+1, replaced || p.Outcomes.Of(transactionOf(row)) == txn.Aborted
		}
		if p.replaced.add(order, replaced); replaced || p.expired(at, row) {
			p.refs[ref].dead++
			return true
		}
		if p.refs[ref].keptBytes += int64(len(row.Txn) + len(row.Payload)); numbered {
			p.newTombstones = p.newTombstones || p.Through.Less(at) && isTombstone(row)
		}
		return true
	}}
}

// DeadRows counts the rows that Rewrite removes.
func (p *Partition) DeadRows() (n int) {
	for _, r := range p.refs {
		n += r.dead
	}
	return n
}

// Rewrite returns the result of Decide. It has no refs if nothing is to be written.
func (p *Partition) Rewrite() cleaned.Rewrite {
	w := cleaned.Rewrite{Plan: p.Plan}
	if w.Plan.Refs = nil; p.Err != nil {
		return w
	}
	if p.DeadRows() > 0 {
		w.Dead = func(epoch segment.Epoch, row *segment.Row) bool {
			at := segment.Pos{Epoch: epoch, Seq: row.Seq}
			return p.replaced.has(p.order(at)) || p.expired(at, row)
		}
	}
	isSmall := func(r *catalog.Ref) bool {
		return r.Kind == catalog.RefStream && r.Stored < smallRefBytes && p.Through.Less(r.FirstPos())
	}
	small := 0
	for i := range p.refs {
		if isSmall(&p.Plan.Refs[i]) {
			small++
		}
	}
	for i, count := range p.refs {
		r := &p.Plan.Refs[i]
		if count.dead > 0 || small >= mergeRefs && isSmall(r) || w.Dead != nil && r.Kind.Settled() && r.Stored < tinyRefBytes {
			w.Plan.Refs, w.KeptBytes = append(w.Plan.Refs, *r), w.KeptBytes+count.keptBytes
		}
	}
	return w
}
