package localtier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/storage/resumed"
	"github.com/strandline/strandline/internal/storage/slotread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// In a compacted topic the last row of a key wins, so an old row must not follow a newer one.
// Comparing keys is not enough, because a tombstone leaves no trace once it is dropped. Salvage
// therefore appends to such a partition only while all of its rows since the fork are earlier rows of
// the same quarantine. It checks the published rows, and the owner checks the rest.

// orderCondition starts such a value of AppendOptions.IfLast. Other conditions of salvage follow.
const orderCondition = "unchanged:"

// salvageOrder is the owner's part of that check.
type salvageOrder struct {
	// from has the position of the first row that salvage has not checked, and the quarantine's first term.
	from segment.Token
	// frame is where the frame's last row was in the quarantine.
	frame segment.Token
}

func (o salvageOrder) String() string {
	return fmt.Sprintf("%s%s-%s/", orderCondition, o.from, o.frame)
}

// takeOrder moves the order out of a salvage's condition. A malformed one stays, and is refused later.
func (q *request) takeOrder() {
	text, found := strings.CutPrefix(q.IfLast, orderCondition)
	if !found || !isSalvage(q.Producer) {
		return
	}
	text, _, _ = strings.Cut(text, "/")
	from, frame, _ := strings.Cut(text, "-")
	var o salvageOrder
	o.from, _ = segment.ParseToken(from) // the comparison below finds any error
	o.frame, _ = segment.ParseToken(frame)
	if rest, ok := strings.CutPrefix(q.IfLast, o.String()); ok {
		q.IfLast, q.order = rest, &o
	}
}

// admitInOrder checks a salvaged append, and notes any append. The number lock is held.
func (cs *counters) admitInOrder(c *counter, epoch segment.Epoch, o *salvageOrder) error {
	if was := c.order; o != nil && (was == nil || was.from != o.from || was.frame.Epoch != o.frame.Epoch || was.frame.Seq > o.frame.Seq) {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		end := c.absorbed
		if n := len(c.marks); n > 0 {
			end = c.endAt(c.marks[n-1], epoch)
		}
		if !end.Last.Less(o.from.Pos()) {
			return fmt.Errorf("%w: the compacted partition has newer records; nothing was appended", ErrCondition)
		}
	}
	c.order = o
	return nil
}

// compactedTarget is what a salvage knows about a compacted partition.
type compactedTarget struct {
	from    segment.Token     // see salvageOrder
	stored  map[Producer]bool // the appends of earlier runs
	through segment.Seq       // the last of their rows, in the quarantine
	changed bool              // it has other rows, or may have had some
}

// sendInOrder is sendOnce, except that it skips what a compacted partition must not get, and uncommitted rows.
func (j *salvageJob) sendInOrder(ctx context.Context, f *leftFrame, rows []segment.Row, o AppendOptions) error {
	if ok, err := j.committed(ctx, f); err != nil {
		return err
	} else if !ok && o.Producer == f.asDeleted() {
		j.stillDeleted[f.Stream] = true
		return nil
	} else if !ok {
		j.uncommitted.add(f.Stream, f.First, len(rows))
		return nil
	}
	t, err := j.compactedTarget(ctx, f.Stream)
	if err != nil {
		return fmt.Errorf("check for newer records: %w", err)
	} else if t == nil {
		return j.sendOnce(ctx, f, rows, o)
	}
	keyed := slices.DeleteFunc(slices.Clone(rows), func(row segment.Row) bool {
		r, _ := topic.FromRow(row)
		return r.Key == nil
	})
	switch {
	case len(keyed) == 0 || t.stored[o.Producer] || t.stored[f.alias()]:
	case t.changed || f.Last() <= t.through:
		keyed = nil
	default:
		o.IfLast = salvageOrder{t.from, segment.Token{Epoch: j.filter.fork.Epoch, Term: f.of.Term, Seq: f.Last()}}.String() + o.IfLast
		if err := j.sendOnce(ctx, f, keyed, o); errors.Is(err, ErrCondition) {
			keyed, t.changed = nil, true
		} else if err != nil {
			return err
		}
	}
	if len(keyed) < len(rows) && o.Producer == f.asDeleted() {
		j.stillDeleted[f.Stream] = true
	} else {
		j.outdated.add(f.Stream, f.First, len(rows)-len(keyed))
	}
	return nil
}

// alias is zero for a frame without a producer.
func (f *leftFrame) alias() (none Producer) {
	if f.Producer == "" {
		return none
	}
	var o origin
	o.ID, o.Sequence = resumed.Original(f.Producer, f.Sequence)
	o.sum = newCandidate(f, o.Sequence).sum
	return o.alias()
}

// compactedTarget returns nil for any other stream.
func (j *salvageJob) compactedTarget(ctx context.Context, stream string) (*compactedTarget, error) {
	t, known := j.targets[stream]
	prefix := topic.PrefixOf(stream)
	if known || prefix == "" || j.filter == nil {
		return t, nil
	}
	name, _, _ := prefix.Parse(stream)
	recorded, err := j.prefix.Load(ctx, statetable.Of(j.Catalog))
	compacted := false
	if err == nil && recorded == prefix {
		_, compacted, err = prefix.LoadCompacted(ctx, statetable.Of(j.Catalog), name)
		if err == nil && !compacted {
			compacted, err = j.cleanedSinceFork(ctx, name, stream)
		}
	}
	if compacted {
		t = &compactedTarget{from: segment.Token{Epoch: j.filter.fork.Epoch, Term: j.left[0].Term, Seq: j.left[0].Base}, stored: map[Producer]bool{}}
		err = j.readSinceFork(ctx, stream, t)
	}
	j.targets[stream] = t
	return t, err
}

// cleanedSinceFork finds the gaps of a topic that is no longer compacted. They can hide a resent copy
// of a quarantined row, which must not come back after the row that replaced it.
func (j *salvageJob) cleanedSinceFork(ctx context.Context, name, stream string) (bool, error) {
	page := catalog.PlanRequest{Stream: stream, From: segment.Pos{Epoch: j.filter.fork.Epoch, Seq: j.left[0].Base}, Limit: catalog.MaxPage}
	for {
		plan, err := j.Catalog.Plan(ctx, page)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return false, err
		}
		if slices.ContainsFunc(plan.Refs, func(r catalog.Ref) bool { return r.Codec.HasGaps() }) {
			return topic.WasCompacted(ctx, statetable.Of(j.Catalog), name) // aborted rows leave gaps in any topic
		}
		if !plan.More || len(plan.Refs) == 0 {
			return false, nil
		}
		page.From = plan.Refs[len(plan.Refs)-1].LastPos().Next()
	}
}

// ownAppend identifies a frame of the quarantine in the log.
type ownAppend struct {
	stream string
	Producer
}

func (j *salvageJob) collectOwn(_ context.Context, f *leftFrame) error {
	if j.prefix.Get().Has(f.Stream) {
		for _, p := range []Producer{f.asLive(), f.asDeleted(), f.alias()} {
			j.own[ownAppend{f.Stream, p}] = f.Last()
		}
	}
	return nil
}

// readSinceFork reads up to the first row that no earlier run has appended.
func (j *salvageJob) readSinceFork(ctx context.Context, stream string, t *compactedTarget) error {
	if j.own == nil {
		j.own = map[ownAppend]segment.Seq{}
		// As in resentFinder.has, damage does not hold up the frames before it.
		if err := j.eachFrame(ctx, j.collectOwn); err != nil && !segment.IsStructural(err) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := j.finder.flush(ctx, stream); err != nil {
		return err
	}
	for failed := ""; !t.changed; {
		from := t.from.Pos()
		plan, err := j.Catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: 1})
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		} else if plan.Stream.Last.Less(from) {
			break
		}
		if t.changed = hidesRows(&plan, from); t.changed {
			break
		}
		ref := &plan.Refs[0]
		switch err := j.readOwn(ctx, ref, t); {
		case errors.Is(err, objstore.ErrNotFound) && ref.Key != failed:
			failed = ref.Key // plan again: compaction may have replaced it
		case err != nil && !errors.Is(err, objstore.ErrNotFound) && !segment.IsStructural(err):
			return err
		default:
			t.changed = !ref.LastPos().Less(t.from.Pos())
		}
	}
	return nil
}

// hidesRows reports whether rows from a position to the end of a plan's first ref may be deleted, lost
// or cleaned. Those may have been newer than the quarantine.
func hidesRows(plan *catalog.Plan, from segment.Pos) bool {
	if len(plan.Refs) == 0 || from.Less(plan.Stream.LiveFrom) {
		return true
	}
	ref := &plan.Refs[0]
	return ref.Kind == catalog.RefLost || ref.Codec.HasGaps() || !ref.PrevLast.Less(from)
}

// readOwn advances t over the quarantine's own frames in a ref.
func (j *salvageJob) readOwn(ctx context.Context, ref *catalog.Ref, t *compactedTarget) error {
	first := ref.First
	if ref.Epoch == t.from.Epoch {
		first = max(first, t.from.Seq)
	}
	return slotread.EachFrame(ctx, j.Classes, ref, first, ref.Last, func(f *segment.Frame) (more bool, _ error) {
		b, err := segment.DecodeBatch(f.Payload)
		if err != nil || b.Last() < first {
			return true, err
		}
		p := Producer{ID: b.Producer, Sequence: b.Sequence}
		last, own := j.own[ownAppend{ref.Stream, p}]
		if !own || p.ID == "" || b.First > ref.Last {
			return false, nil
		}
		t.stored[p], t.through, t.from.Epoch, t.from.Seq = true, max(t.through, last), ref.Epoch, b.Last()+1
		return true, nil
	})
}
