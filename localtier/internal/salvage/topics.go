package salvage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// topicRules applies Kafka's rules to quarantined rows: which of them are committed, and which
// partitions are compacted. The rest of salvage treats a partition like any other stream.
type topicRules struct {
	cat      catalog.Catalog // nil if the salvage has none
	classes  objstore.Classes
	prefix   topic.PrefixCache
	outcomes *txn.Outcomes  // nil until it is needed
	erasures *erasure.Cache // likewise
}

// committed reports whether a frame belongs to no Kafka transaction, or to one whose commit is proven.
func (t *topicRules) committed(ctx context.Context, f *leftFrame) (bool, error) {
	n := txn.Number(records.TransactionIn(f.Rows[0].Txn))
	if n == 0 || topic.PrefixOf(f.Stream) == "" {
		return true, nil
	}
	prefix, err := t.prefix.Load(ctx, t.cat)
	if err != nil || prefix != topic.PrefixOf(f.Stream) {
		return true, err
	}
	if t.outcomes == nil {
		t.outcomes = txn.NewOutcomes(t.cat)
	}
	outcome, err := t.outcomes.Of(ctx, n)
	if err != nil {
		return false, err
	}
	head := &t.outcomes.Cached().Lanes[n.Lane()]
	if open, ok := head.Find(n); ok {
		return false, fmt.Errorf("%w: the transaction of %q is still open; run salvage again once it has ended, or abort it", catalog.ErrConflict, open.ID)
	}
	// A forgotten abort reads as a commit, because the log no longer has its rows.
	return outcome == txn.Committed && n > head.Forgotten, nil
}

// compactedSince reports whether a stream is a partition that is compacted now, or was cleaned after the fork.
func (t *topicRules) compactedSince(ctx context.Context, stream string, fork segment.Pos) (bool, error) {
	prefix := topic.PrefixOf(stream)
	if prefix == "" {
		return false, nil
	}
	recorded, err := t.prefix.Load(ctx, t.cat)
	if err != nil {
		return false, err
	}
	if recorded != prefix {
		return false, nil // the stream is only named like a partition
	}
	name, _, _ := prefix.Parse(stream)
	compacted, err := topic.KeepsLastValues(ctx, t.cat, name)
	if err != nil || compacted {
		return compacted, err
	}
	return t.cleanedSince(ctx, name, stream, fork)
}

// cleanedSince finds the gaps of a topic that is no longer compacted. They can hide a resent copy
// of a quarantined row, which must not come back after the row that replaced it.
func (t *topicRules) cleanedSince(ctx context.Context, name, stream string, fork segment.Pos) (bool, error) {
	if was, err := topic.WasCompacted(ctx, t.cat, name); err != nil || !was {
		return false, err // aborted rows leave gaps in any topic
	}
	page := catalog.PlanRequest{Stream: stream, From: fork, Limit: catalog.MaxPage}
	for failed := ""; ; {
		plan, err := t.cat.Plan(ctx, page)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return false, err
		}
		key, err := t.firstWithGap(ctx, plan.Refs, fork)
		switch missing := errors.Is(err, objstore.ErrNotFound); {
		case missing && key != failed:
			failed = key // plan again: compaction may have replaced it
		case missing, segment.IsStructural(err):
			return true, nil
		case err != nil || key != "":
			return err == nil, err
		case !plan.More || len(plan.Refs) == 0:
			return false, nil
		default:
			page.From = plan.Refs[len(plan.Refs)-1].LastPos().Next()
		}
	}
}

// firstWithGap returns the key of the first ref that has a gap from a position on, or that cannot be read.
// A ref's codec does not tell, because its chunk can also have earlier gaps and imported holes.
// The gaps of erased rows do not count, since they are no sign of compaction.
func (t *topicRules) firstWithGap(ctx context.Context, refs []catalog.Ref, from segment.Pos) (key string, _ error) {
	for i := range refs {
		ref := &refs[i]
		if !ref.Codec.HasGaps() {
			continue
		}
		if ref.Kind == catalog.RefLost {
			return ref.Key, objstore.ErrNotFound
		}
		first, found := ref.First, false
		if ref.Epoch == from.Epoch {
			first = max(first, from.Seq)
		}
		erased, err := t.erasedIn(ctx, ref)
		if err != nil {
			return "", err
		}
		skipRow := func(segment.Row) bool { return true }
		stopAtGap := func(g segment.Gap) bool { found = erasedRowsOf(&g, erased) < g.Rows; return !found }
		err = slotread.EachFrame(ctx, t.classes, ref, first, ref.Last, slotread.RowsIn(first, ref.Last, skipRow, stopAtGap))
		if err != nil || found {
			return ref.Key, err
		}
	}
	return "", nil
}

func (t *topicRules) erasedIn(ctx context.Context, ref *catalog.Ref) (erasure.Seqs, error) {
	if t.erasures == nil {
		t.erasures = erasure.NewCache(t.cat)
	}
	return t.erasures.OfRef(ctx, ref)
}

// erasedRowsOf counts the erased seqs within a gap.
func erasedRowsOf(g *segment.Gap, erased erasure.Seqs) (rows uint64) {
	for first, last, ok := erased.Next(g.First); ok && first <= g.Last; first, last, ok = erased.Next(last + 1) {
		rows += uint64(min(last, g.Last)-first) + 1
	}
	return rows
}

// keyedRows returns the rows that have a key. A compacted topic accepts no others.
func keyedRows(rows []segment.Row) []segment.Row {
	return slices.DeleteFunc(slices.Clone(rows), func(row segment.Row) bool {
		r, _ := topic.FromRow(row)
		return r.Key == nil
	})
}

// expiredByTime reports whether a trim by time deletes a row. It keeps a Kafka record without a timestamp.
func expiredByTime(stream string, row segment.Row, before time.Time) bool {
	untimed := row.Time == topic.NoTimestamp && topic.PrefixOf(stream) != ""
	return !untimed && time.Unix(0, row.Time).Before(before)
}

// mayHaveOffsets reports whether a stream is named like a Kafka partition.
func mayHaveOffsets(stream string) bool { return topic.PrefixOf(stream) != "" }

// precedesOffset reports whether a row is a Kafka record with a lower offset.
func precedesOffset(row segment.Row, offset int64) bool {
	r, numbered := topic.FromRow(row)
	return numbered && r.Offset >= 0 && r.Offset < offset
}

// withoutOffset clears what a partition's leader adds to a record, and a distant timestamp, because they differ in a retry.
// It returns any other row unchanged.
func withoutOffset(stream string, row segment.Row) segment.Row {
	r, numbered := topic.FromRow(row)
	if !numbered || topic.PrefixOf(stream) == "" {
		return row
	}
	r.Offset, r.Distant, r.AppendTime = 0, 0, false
	return r.Row()
}

// continuesBatch reports whether a Kafka producer's frame is a later part of a batch that was split.
func (f *leftFrame) continuesBatch() bool {
	link, _ := topic.LinkOf(f.Rows[0].Txn)
	return link.Continues
}
