package streamops

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

func TestExpiryTrimsOnlyStreamsThatLoseARow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	all := numbered("s", 50)
	days := [][]string{all, all[:5], all[3:20], all[:1], all}
	for _, names := range days {
		w.write(names...)
		w.Clock.Advance(day)
	}
	w.Settle(1 << 20)
	w.rule("s", 5*day)
	for i, names := range days {
		before := w.seqsFrom(all[3], segment.Pos{})
		if trims, err := w.Expire(w.ctx, context.Cause); err != nil || trims != len(names) {
			t.Errorf("day %d: %d trims (%v), want %d", i, trims, err, len(names))
		}
		if slices.Contains(names, all[3]) {
			before = before[1:]
		}
		w.wantRows(all[3], before...)
		if i == 1 { // the pack was read, and is not needed again
			w.classes = nil
		}
		w.Clock.Advance(day)
	}
}

func TestExpirySparesALargeIdleStream(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	days := []int{1, 0, 1, 0, 1, 0, 200, 0, 200, 0, 1} // rows of the large stream
	for _, rows := range days {
		writes := []tiertest.Write{{Stream: "other", Rows: 1, Size: 16}}
		if rows > 0 {
			writes = append(writes, tiertest.Write{Stream: "large", Rows: rows, Size: 4096})
		}
		w.Slot(writes...)
		w.Clock.Advance(day)
	}
	w.Settle(1 << 10)
	plan, err := w.Catalog.Plan(w.ctx, catalog.PlanRequest{Stream: "large"})
	if w.ok(err); len(plan.Refs) != 1 || plan.Refs[0].Chunks < 2 {
		t.Fatalf("want one ref with several chunks: %+v", plan.Refs)
	}
	w.rule("large", time.Duration(len(days))*day)
	left := w.seqsFrom("large", segment.Pos{})
	for i, rows := range days {
		if trims, err := w.Expire(w.ctx, context.Cause); err != nil || trims != min(rows, 1) {
			t.Errorf("day %d: %d trims (%v) for %d rows", i, trims, err, rows)
		}
		left = left[rows:]
		w.wantRows("large", left...)
		w.Clock.Advance(day)
	}
}

func TestJoinRunsKeepsEveryRowAndTheLongestGaps(t *testing.T) {
	t.Parallel()
	var runs []seqRun
	for i := range segment.Seq(4 * maxRuns) {
		runs = append(runs, seqRun{i * i * 2, i * i * 2}) // the gaps grow
	}
	open := len(runs) - maxRuns + 1
	if got, want := joinRuns(runs), append([]seqRun{{0, runs[open-1].last}}, runs[open:]...); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestExpiryDoesNotDependOnTheBucket(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for range 3 {
		w.write("a", "b")
		w.Clock.Advance(day)
	}
	w.Settle(1 << 20)
	w.rule("a", 3*day)
	w.classes = nil
	w.expireAfter(0)
	w.expireAfter(day)
	w.wantRows("a", 5)
}

// refCounter counts the refs that expiry reads.
type refCounter struct {
	catalog.Catalog
	refs int
}

func (c *refCounter) ChainRefs(ctx context.Context, chain segment.Chain, from segment.Seq, limit int) ([]catalog.Ref, error) {
	refs, err := c.Catalog.ChainRefs(ctx, chain, from, limit)
	c.refs += len(refs)
	return refs, err
}

func (c *refCounter) RefsAcross(ctx context.Context, chain segment.Chain, at segment.Seq, after *catalog.Ref, limit int) ([]catalog.Ref, bool, error) {
	refs, more, err := c.Catalog.RefsAcross(ctx, chain, at, after, limit)
	c.refs += len(refs)
	return refs, more, err
}

func TestRuleChangeReadsRefsOnceForAllAges(t *testing.T) {
	t.Parallel()
	const days = 10
	for _, packed := range []bool{false, true} {
		w := newWorld(t)
		names := numbered("s", days)
		for range days {
			w.write(names...)
			w.Clock.Advance(day)
		}
		stored := days * days
		if packed {
			w.Settle(1 << 20)
			stored = days
		}
		for i, name := range names {
			w.rule(name, time.Duration(i+2)*day)
		}
		counter := &refCounter{Catalog: w.cat}
		w.cat = counter
		if w.expireAfter(0); counter.refs > 2*stored { // those across the end can be read twice
			t.Errorf("packed %v: read %d refs of %d", packed, counter.refs, stored)
		}
		for passed := range 2 {
			for i, name := range names {
				if got, want := w.seqsFrom(name, segment.Pos{}), max(0, i+1-passed); len(got) != want {
					t.Errorf("packed %v, day %d: %s has rows %v, want %d", packed, passed, name, got, want)
				}
			}
			w.expireAfter(day)
		}
	}
}
