package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/internal/storage/streambatch"
	"github.com/strandline/strandline/segment"
)

// Certainty is how much the catalog knows about a Loss.
type Certainty string

const (
	// Certain means that the range had a row that was not exported. Its time and transaction are unknown.
	Certain Certainty = "certain"
	// Possible means that the catalog cannot tell whether the range had selected rows.
	Possible Certainty = "possible"
	// Unattributed means that some stream was removed and forgotten, and nothing suggests that it was selected.
	Unattributed Certainty = "unattributed"
)

const (
	causeExpired   = "expired"
	causeTrimmed   = "trimmed or expired" // the retention of a prefix or topic trims its streams
	causeDeleted   = "deleted"
	causeForgotten = "deleted or expired"
	causeLost      = "accepted as lost"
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

func (c *chainRead) loss(stream string, first, last segment.Seq, cause string, certainty Certainty) Loss {
	return Loss{Stream: stream, Shard: c.row.Shard, First: c.pos(first), Last: c.pos(last), Cause: cause, Certainty: certainty}
}

func (r *run) report(losses []Loss) error {
	if len(losses) == 0 {
		return nil
	}
	slices.SortStableFunc(losses, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), a.First.Compare(b.First), cmp.Compare(a.Certainty, b.Certainty))
	})
	// Two checks can find the same range. The more certain one sorts first.
	losses = slices.CompactFunc(losses, func(a, b Loss) bool {
		return a.Stream == b.Stream && a.Shard == b.Shard && a.First == b.First && a.Last == b.Last
	})
	return r.handler.Lost(losses)
}

// reportLosses reports what was removed since the previous run.
func (r *run) reportLosses(ctx context.Context) error {
	horizon, err := forgotten.Load(ctx, catalog.StateOf(r.catalog))
	if err != nil {
		return err
	}
	r.gone, err = r.forgottenAmong(ctx, horizon, slices.Sorted(maps.Keys(r.cursor.Known)))
	if err != nil {
		return err
	}
	lasts := horizon.Lasts()
	if r.query.Topic != "" && len(r.cursor.Known) > 0 && len(r.gone) == 0 {
		lasts = nil // a topic's streams are forgotten only after the topic is deleted
	}
	expires, err := r.hasExpiryRule(ctx)
	if err != nil {
		return err
	}
	var losses []Loss
	for _, c := range r.chains {
		trimmed, err := c.trimmedRows(ctx, c.names)
		if err != nil {
			return err
		}
		losses = append(losses, slices.Concat(trimmed, c.forgottenRows(r.gone), c.unnamedRows(lasts, expires))...)
	}
	return r.report(losses)
}

// recheck reports and skips what was removed from some streams since they were listed.
func (c *chainRead) recheck(ctx context.Context, names []string) (err error) {
	c.row, err = c.catalog.Chain(ctx, c.at.chain())
	if err != nil {
		return err
	}
	if c.row.NextSeq < c.end {
		return fmt.Errorf("%w: it lost recent uploads of shard %d during the export; run the command again", catalog.ErrUnavailable, c.row.Shard)
	}
	names = c.pending(names)
	gone, err := c.refresh(ctx, names)
	if err != nil {
		return err
	}
	losses, err := c.trimmedRows(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return gone[name] != segment.Pos{} }))
	if err != nil {
		return err
	}
	if err := c.report(slices.Concat(losses, c.forgottenRows(gone), c.unreported)); err != nil {
		return err
	}
	c.unreported = nil
	c.skipRemoved(names)
	return nil
}

// refresh updates where streams start. It returns the end of those that were forgotten since the listing.
func (r *run) refresh(ctx context.Context, names []string) (map[string]segment.Pos, error) {
	gone := map[string]segment.Pos{}
	for page := range slices.Chunk(names, catalog.MaxPage) {
		found, err := catalog.FindStreams(ctx, r.catalog, page)
		if err != nil {
			return nil, err
		}
		for _, name := range page {
			gone[name] = r.streams[name].Last.Next()
		}
		for _, now := range found {
			if st := r.streams[now.Name]; now.ID == st.ID {
				st.LiveFrom, st.Deleted = now.LiveFrom, now.Deleted
				delete(gone, now.Name)
			}
		}
	}
	for name, end := range gone {
		r.streams[name].LiveFrom = end
	}
	return gone, nil
}

func (c *chainRead) rebuilt() bool { return c.indexed || c.row.Rebuilt() }

func (c *chainRead) liveFrom(stream string) segment.Pos {
	return catalog.EffectiveLiveFrom(c.streams[stream].LiveFrom, c.row.Chain, c.row.WatermarkSeq)
}

// passed returns those of the streams that start after their position and may have had rows there.
func (c *chainRead) passed(names []string) []string {
	return slices.DeleteFunc(c.pending(names), func(name string) bool { return c.seqOf(c.liveFrom(name)) <= c.from(name) })
}

func (c *chainRead) skipRemoved(names []string) {
	for _, name := range c.passed(names) {
		c.at.position(name).advance(c.seqOf(c.liveFrom(name)), c.maxTime)
	}
}

// planPage is how many streams are planned in one catalog call.
const planPage = 1000

// eachFirstRef calls f with each stream's first live ref from a position on, or nil.
func (r *run) eachFirstRef(ctx context.Context, names []string, from func(string) segment.Pos, f func(string, *catalog.Ref)) error {
	for page := range slices.Chunk(names, planPage) {
		requests := make([]catalog.PlanRequest, len(page))
		for i, name := range page {
			requests[i] = catalog.PlanRequest{Stream: name, From: from(name), Limit: 1}
		}
		plans, err := streambatch.PlanStreams(ctx, r.catalog, requests)
		if err != nil {
			return err
		}
		for i, name := range page {
			var first *catalog.Ref
			if len(plans[i].Refs) > 0 {
				first = &plans[i].Refs[0]
			}
			f(name, first)
		}
	}
	return nil
}

// exactLosses is how many of a chain's losses are checked against the stored rows.
const exactLosses = 32

// trimmedRows finds the losses of streams that the catalog still has.
func (c *chainRead) trimmedRows(ctx context.Context, names []string) (losses []Loss, err error) {
	err = c.eachFirstRef(ctx, c.passed(names), c.liveFrom, func(name string, first *catalog.Ref) {
		st := c.streams[name]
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
	})
	return losses, err
}

// lastRemoved bounds a stream's last removed row in the chain, given its first live ref. The start of a
// stream alone shows no loss, because the seqs before it may all belong to other streams.
func (c *chainRead) lastRemoved(st *catalog.Stream, first *catalog.Ref) (segment.Seq, Certainty) {
	bound := c.seqOf(c.liveFrom(st.Name)) - 1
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
	wasPending := from <= c.seqOf(c.cursor.Known[st.Name])
	trimmed := from < c.seqOf(st.LiveFrom)
	// The links of a rebuild skip the rows that are no longer in the bucket. unnamedRows covers the other cases.
	untraceable := c.rebuilt() && seq < from && (wasPending || trimmed)
	if seq > bound || estimated || untraceable {
		return bound, Possible
	}
	return seq, Certain
}
