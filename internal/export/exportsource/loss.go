package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// Certainty is how much the catalog knows about a Loss.
type Certainty string

const (
	// Certain means that the range had a row that was not exported. Its time and transaction are unknown.
	Certain Certainty = "certain"
	// Possible means that the catalog cannot tell whether the range had selected rows.
	Possible Certainty = "possible"
)

const (
	causeExpired   = "expired"
	causeTrimmed   = "trimmed or expired" // the retention of a prefix or topic trims its streams
	causeDeleted   = "deleted"
	causeForgotten = "deleted or expired"
	causeLost      = "marked as lost" // by an operator, a rebuild or a restore
)

// Loss is a range whose rows were removed before they were exported. Streams share the sequence
// numbers of their shard, so its length is not a count of rows.
type Loss struct {
	Stream    string        `json:"stream,omitempty"` // empty if the catalog no longer has the name
	Shard     segment.Shard `json:"shard"`
	First     segment.Pos   `json:"first"`
	Last      segment.Pos   `json:"last"`
	Cause     string        `json:"cause"`
	Certainty Certainty     `json:"certainty"`
}

func (l Loss) String() string {
	rows := fmt.Sprintf("rows between %s and %s: %s", l.First, l.Last, l.Cause)
	switch {
	case l.Stream == "":
		return fmt.Sprintf("shard %d, %s; the catalog cannot tell which streams they belonged to", l.Shard, rows)
	case l.Certainty == Certain:
		return fmt.Sprintf("stream %q, %s", l.Stream, rows)
	}
	return fmt.Sprintf("stream %q, %s; the catalog cannot tell whether the stream had any there", l.Stream, rows)
}

// MayBeRecoverable reports whether the rows were lost, and neither expired nor were deleted.
func (l Loss) MayBeRecoverable() bool { return l.Cause == causeLost }

func (c *chainRead) loss(stream string, first, last segment.Seq, cause string, certainty Certainty) Loss {
	return Loss{Stream: stream, Shard: c.row.Shard, First: c.pos(first), Last: c.pos(last), Cause: cause, Certainty: certainty}
}

// isPurged reports whether a loss has only purged rows, which no copy should have.
func (r *run) isPurged(l Loss) bool {
	if l.Stream == "" {
		return false
	}
	last := l.Last
	if l.Cause == causeForgotten { // its range ends at a horizon. unnamedRows covers a later stream of that name
		last = r.lastKnown(l.Stream)
	}
	return last.Less(r.laterPurges.Before(l.Stream))
}

func (r *run) report(ctx context.Context, losses []Loss) (err error) {
	if losses = slices.DeleteFunc(losses, r.isPurged); len(losses) == 0 {
		return nil
	}
	r.laterPurges, err = forgotten.LoadPurges(ctx, r.catalog)
	if err != nil {
		return err
	}
	if losses = slices.DeleteFunc(losses, r.isPurged); len(losses) == 0 {
		return nil
	}
	slices.SortStableFunc(losses, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), a.First.Compare(b.First), cmp.Compare(a.Certainty, b.Certainty))
	})
	// Two checks can find the same range. The more certain one sorts first.
	losses = slices.CompactFunc(losses, func(a, b Loss) bool {
		return a.Stream == b.Stream && a.Shard == b.Shard && a.First == b.First && a.Last == b.Last
	})
	err = r.handler.Lost(losses)
	r.refused = r.refused || err != nil
	return err
}

// reportUnreached reports the rows that are marked as lost and that a refused read did not reach, because the
// user accepts all losses together. It reads only the catalog, and returns the refusal.
func (r *run) reportUnreached(ctx context.Context, refusal error) error {
	var losses []Loss
	for _, c := range r.chains {
		if err := c.eachRef(ctx, c.noteIfLost); err != nil {
			return fmt.Errorf("list the remaining lost rows: %w", err)
		}
		losses = append(losses, c.unreported...)
	}
	r.refused = false
	if err := r.report(ctx, losses); err != nil && !r.refused {
		return err
	}
	return refusal
}

func (c *chainRead) noteIfLost(ref *catalog.Ref) {
	if ref.Kind == catalog.RefLost && ref.First < c.end {
		c.Lost(selection.Span{Stream: ref.Stream, First: ref.First, Last: ref.Last, MinTime: ref.MinTime, MaxTime: ref.MaxTime})
	}
}

// reportLosses reports what was removed since the previous run.
func (r *run) reportLosses(ctx context.Context) error {
	lasts := map[segment.Chain]segment.Seq{}
	for _, prefix := range r.query.prefixes() {
		for chain, last := range r.horizon.UnpurgedLasts(prefix) {
			lasts[chain] = max(lasts[chain], last)
		}
	}
	if r.query.Topic != "" && r.cursor.Streams != nil && len(r.gone) == 0 {
		lasts = nil // a topic's streams are forgotten only after the topic is deleted
	}
	var losses []Loss
	for _, c := range r.chains {
		trimmed, err := c.trimmedRows(ctx, c.members.all)
		if err != nil {
			return err
		}
		losses = append(losses, slices.Concat(trimmed, c.forgottenRows(r.gone), c.unnamedRows(lasts))...)
	}
	return r.report(ctx, losses)
}

// recheck reports and skips what was removed from some streams since they were listed. After an
// error, the cursor may have passed rows that were not reported.
func (c *chainRead) recheck(ctx context.Context, streams iter.Seq[entry]) (err error) {
	c.row, err = c.catalog.Chain(ctx, c.at.chain())
	if err != nil {
		return err
	}
	if c.row.NextSeq < c.end {
		return fmt.Errorf("%w: it lost recent uploads of shard %d during the export; run the command again", catalog.ErrUnavailable, c.row.Shard)
	}
	losses := c.unreported
	c.unreported = nil
	for page := range pagesOf(streams, c.isPending) {
		gone, err := c.refresh(ctx, page)
		if err != nil {
			return err
		}
		existing := slices.DeleteFunc(slices.Clone(page), func(e entry) bool { return gone[e.Name] != segment.Pos{} })
		trimmed, err := c.trimmedRows(ctx, slices.Values(existing))
		if err != nil {
			return err
		}
		losses = append(append(losses, trimmed...), c.forgottenRows(gone)...)
		c.skipRemoved(slices.Values(page))
	}
	return c.report(ctx, losses)
}

// pagesOf yields the streams that match, at most catalog.MaxPage at a time. It reuses the page.
func pagesOf(streams iter.Seq[entry], match func(*entry) bool) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		var page []entry
		for e := range streams {
			page = append(page, e)
			if !match(&page[len(page)-1]) {
				page = page[:len(page)-1]
			}
			if len(page) < catalog.MaxPage {
				continue
			}
			if !yield(page) {
				return
			}
			page = page[:0]
		}
		if len(page) > 0 {
			yield(page)
		}
	}
}

// refresh updates where streams start. It returns the end of those that were forgotten since the listing.
func (r *run) refresh(ctx context.Context, page []entry) (map[string]segment.Pos, error) {
	names := make([]string, len(page))
	for i := range page {
		names[i] = page[i].Name
	}
	found, err := r.catalog.FindStreams(ctx, names)
	if err != nil {
		return nil, err
	}
	byID := make(map[int64]*catalog.Stream, len(found))
	for i := range found {
		byID[found[i].ID] = &found[i]
	}
	gone := map[string]segment.Pos{}
	for i := range page {
		e := &page[i]
		if now := byID[e.ID]; now != nil && now.Name == e.Name {
			e.LiveFrom, e.Deleted = now.LiveFrom, now.Deleted
		} else {
			e.LiveFrom = e.Last.Next()
			gone[e.Name] = e.LiveFrom
		}
	}
	return gone, nil
}

func (c *chainRead) rebuilt() bool { return c.indexed || c.row.Rebuilt() }

func (c *chainRead) liveFrom(e *entry) segment.Pos {
	return catalog.EffectiveLiveFrom(e.LiveFrom, c.row.Chain, c.row.WatermarkSeq)
}

// isPassed reports whether a stream starts after its position, and may have had rows there.
func (c *chainRead) isPassed(e *entry) bool {
	return c.from(e.Name) < c.seqOf(c.liveFrom(e)) && c.isPending(e)
}

func (c *chainRead) skipRemoved(streams iter.Seq[entry]) {
	for e := range streams {
		if c.isPassed(&e) {
			c.at.position(e.Name).advance(c.seqOf(c.liveFrom(&e)), c.maxTime)
		}
	}
}

// planPage is how many streams are planned in one catalog call.
const planPage = 1000

// eachFirstRef calls f with each stream's first live ref from a position on, or nil.
func (r *run) eachFirstRef(ctx context.Context, streams []entry, from func(*entry) segment.Pos, f func(*entry, *catalog.Ref)) error {
	for page := range slices.Chunk(streams, planPage) {
		requests := make([]catalog.PlanRequest, len(page))
		for i := range page {
			requests[i] = catalog.PlanRequest{Stream: page[i].Name, From: from(&page[i]), Limit: 1}
		}
		plans, err := streambatch.PlanStreams(ctx, r.catalog, requests)
		if err != nil {
			return err
		}
		for i := range page {
			var first *catalog.Ref
			if len(plans[i].Refs) > 0 {
				first = &plans[i].Refs[0]
			}
			f(&page[i], first)
		}
	}
	return nil
}

// exactLosses is how many of a chain's losses are checked against the stored rows.
const exactLosses = 32

// trimmedRows finds the losses of streams that the catalog still has.
func (c *chainRead) trimmedRows(ctx context.Context, streams iter.Seq[entry]) (losses []Loss, _ error) {
	add := func(st *entry, first *catalog.Ref) {
		name := st.Name
		last, certainty := c.lastRemoved(st, first)
		straddles := first != nil && c.seqOf(first.FirstPos()) <= last
		// Once the export has a loss anyway, only the first few are worth a download.
		if certainty == Possible && straddles && len(losses) < exactLosses {
			if stored, known := c.lastStored(ctx, first, c.from(name), last); known {
				last, certainty = stored, Certain
			}
		}
		if last < c.from(name) {
			return
		}
		cause := causeTrimmed
		if st.Deleted {
			cause = causeDeleted
		} else if last <= c.row.WatermarkSeq {
			cause = causeExpired
		}
		losses = append(losses, c.loss(name, c.from(name), last, cause, certainty))
	}
	for page := range pagesOf(streams, c.isPassed) {
		if err := c.eachFirstRef(ctx, page, c.liveFrom, add); err != nil {
			return nil, err
		}
	}
	return losses, nil
}

// lastRemoved bounds a stream's last removed row in the chain, given its first live ref. The start of a
// stream alone shows no loss, because the seqs before it may all belong to other streams.
func (c *chainRead) lastRemoved(st *entry, first *catalog.Ref) (segment.Seq, Certainty) {
	bound := c.seqOf(c.liveFrom(st)) - 1
	last := st.Last
	if first != nil {
		last = first.PrevLast
		if c.seqOf(first.FirstPos()) <= bound { // the ref is partly removed
			dense := first.Rows == uint64(first.Last-first.First+1)
			if dense || first.First >= c.from(st.Name) {
				return bound, Certain
			}
			return bound, Possible
		}
	}
	seq := c.seqOf(last)
	estimated := c.rebuilt() && seq == bound // a rebuild may know only where the removed rows end
	from := c.from(st.Name)
	wasPending := from <= c.seqOf(c.lastKnown(st.Name))
	trimmed := from < c.seqOf(st.LiveFrom)
	// The links of a rebuild skip the rows that are no longer in the bucket. unnamedRows covers the other cases.
	untraceable := c.rebuilt() && seq < from && (wasPending || trimmed)
	if seq > bound || estimated || untraceable {
		return bound, Possible
	}
	return seq, Certain
}
