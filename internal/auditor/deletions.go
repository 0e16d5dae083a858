package auditor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// deletions is the catalog as one teardown or reclaim pass sees it. It collects where
// the pass leaves dead bytes, so that a pack shared by many deleted streams is recorded
// once. It is not safe for concurrent use.
type deletions struct {
	catalog.Catalog
	streams map[string]catalog.Stream
	objects map[string]deadFinding
	spans   map[segment.Chain][]deadSpan
}

// deadSpan is a run of deleted rows: where it ends, and its stored size if known.
type deadSpan struct {
	last  segment.Seq
	bytes int64
}

func (a *Auditor) newDeletions() *deletions {
	return &deletions{
		Catalog: a.Catalog, streams: map[string]catalog.Stream{},
		objects: map[string]deadFinding{}, spans: map[segment.Chain][]deadSpan{},
	}
}

func (d *deletions) WalkStream(ctx context.Context, streamID int64, limit int) (catalog.WalkPage, error) {
	page, err := d.Catalog.WalkStream(ctx, streamID, limit)
	if err == nil {
		d.noteWalk(&page)
	}
	return page, err
}

func (d *deletions) WalkStreams(ctx context.Context, ids []int64, limit int) (map[int64]catalog.WalkPage, error) {
	pages, err := d.Catalog.WalkStreams(ctx, ids, limit)
	for _, page := range pages {
		d.noteWalk(&page)
	}
	return pages, err
}

func (d *deletions) noteWalk(page *catalog.WalkPage) {
	d.streams[page.Stream.Name] = page.Stream
	if r, from := page.Straddle, page.Stream.LiveFrom; r != nil && r.Straddles(from) {
		d.cut(r, int64(float64(r.Stored)*float64(from.Seq-r.First)/float64(r.Last-r.First+1)))
	}
}

func (d *deletions) StraddlingRefs(ctx context.Context, c segment.Chain, after *catalog.Ref, limit int) ([]catalog.Ref, bool, error) {
	refs, more, err := d.Catalog.StraddlingRefs(ctx, c, after, limit)
	for i := range refs {
		d.cut(&refs[i], 0) // measured by its reap-check
	}
	return refs, more, err
}

func (d *deletions) RetireRefs(ctx context.Context, refs []catalog.Ref) (int, error) {
	n, err := d.Catalog.RetireRefs(ctx, refs)
	if n > 0 || errors.Is(err, catalog.ErrAmbiguous) {
		// For other implementations of Catalog, whose RetireRefs may not arm the watchers again.
		if settled := slices.DeleteFunc(slices.Clone(refs), func(r catalog.Ref) bool { return r.IsSlot() }); len(settled) > 0 {
			err = errors.Join(err, d.ArmWatchers(ctx, settled))
		}
	}
	if err != nil {
		return n, err
	}
	for i := range refs {
		r := &refs[i]
		// Slots that retention expired are dead as a whole, and no consumer holds them.
		if _, trimmed := d.streams[r.Stream]; trimmed {
			d.spans[r.Chain] = append(d.spans[r.Chain], deadSpan{r.Last, r.Stored})
		}
		// A stream object normally dies with its ref, and needs no deadline.
		if r.Kind == catalog.RefPack {
			f := d.objects[r.Key]
			f.added += r.Stored
			d.objects[r.Key] = f
		}
	}
	return n, nil
}

// cut notes a ref whose first rows are deleted. This cannot be left to the reap-check:
// every trim postpones that by one read grace, so frequent trims keep it from running.
func (d *deletions) cut(r *catalog.Ref, bytes int64) {
	if r.Kind != catalog.RefLost {
		f := d.objects[r.Key]
		f.atLeast = max(f.atLeast, bytes, unmeasured)
		d.objects[r.Key] = f
	}
}

// recordDeletions writes the records of a finished pass over at least one marker. A delete arms
// its marker as due at once, so time without an auditor does not postpone the deadlines.
func (a *Auditor) recordDeletions(ctx context.Context, d *deletions, served ...catalog.Marker) error {
	deleted := slices.MinFunc(served, func(x, y catalog.Marker) int { return x.Due.Compare(y.Due) }).Due
	// A settle may have dropped the deleted rows before the teardown saw their refs, so
	// the slots that hold them are derived from the streams too.
	err := a.newLocator().addSpans(ctx, d.spans, sortedValues(d.streams))
	_, slotErr := a.recordSlots(ctx, d.spans, deadFinding{deleted: deleted})
	return errors.Join(err, slotErr, forEach(ctx, a.cfg.Concurrency, slices.Sorted(maps.Keys(d.objects)), func(key string) error {
		f := d.objects[key]
		f.deleted = deleted
		return a.recordDead(ctx, key, f)
	}))
}

func sortedValues[V any](m map[string]V) []V {
	out := make([]V, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[key])
	}
	return out
}

// recordSlots records, for each chain, the last stored slot that holds one of its spans.
// It adds the sizes to f, and reports whether any chain has such a slot.
func (a *Auditor) recordSlots(ctx context.Context, spans map[segment.Chain][]deadSpan, f deadFinding) (stored bool, err error) {
	chains := map[string]segment.Chain{}
	for c := range spans {
		chains[c.String()] = c
	}
	for _, c := range sortedValues(chains) {
		id, bytes, err := a.lastSlotWith(ctx, c, spans[c])
		if err == nil && id != 0 {
			stored = true
			f.added, f.atLeast = bytes, unmeasured
			err = a.recordDead(ctx, segment.SlotKey(c, id), f)
		}
		if err != nil {
			return false, err
		}
	}
	return stored, nil
}

// lastSlotWith returns the last stored slot that begins at or before the end of a span,
// or 0, and the size of the spans that reach into stored slots.
func (a *Auditor) lastSlotWith(ctx context.Context, c segment.Chain, spans []deadSpan) (id segment.ID, bytes int64, err error) {
	row, err := a.Catalog.Chain(ctx, c)
	if err != nil {
		return 0, 0, err
	}
	first, ok, err := a.slotFrom(ctx, c, row.Trimmed)
	if err != nil || !ok {
		return 0, 0, err
	}
	var last segment.Seq
	for _, s := range spans {
		if s.last >= first.First {
			last, bytes = max(last, s.last), bytes+s.bytes
		}
	}
	if last == 0 {
		return 0, 0, nil
	}
	id = first.ID
	for high := row.AbsorbedEnd; id+1 < high; {
		mid := id + (high-id)/2
		s, ok, err := a.slotFrom(ctx, c, mid)
		switch {
		case err != nil:
			return 0, 0, err
		case ok && s.First <= last:
			id = s.ID
		default:
			high = mid
		}
	}
	return id, bytes, nil
}

// slotFrom returns the first slot at or after a position that is not void.
func (a *Auditor) slotFrom(ctx context.Context, c segment.Chain, from segment.ID) (catalog.SlotRow, bool, error) {
	for {
		page, err := a.Catalog.Slots(ctx, c, from, 1)
		if err != nil || len(page) == 0 {
			return catalog.SlotRow{}, false, err
		}
		if !page[0].Void {
			return page[0], true, nil
		}
		from = page[0].ID + 1
	}
}

// locator finds the chains that a stream's deleted rows were written to. It caches what
// it reads, and lives for one pass.
type locator struct {
	*Auditor
	epochs []catalog.Topology
	ends   map[segment.Chain]catalog.SlotRow // the last slot of closed chains
}

func (a *Auditor) newLocator() *locator {
	return &locator{Auditor: a, ends: map[segment.Chain]catalog.SlotRow{}}
}

// closeSkew allows for the clock of the process that closed a chain.
const closeSkew = time.Hour

// deletedThrough returns, for each chain that may hold deleted rows of the stream, the
// highest sequence number such a row can have.
func (l *locator) deletedThrough(ctx context.Context, s *catalog.Stream) (through map[segment.Chain]segment.Seq, err error) {
	if s.LiveFrom.Epoch != 0 && l.epochs == nil {
		if l.epochs, err = l.Catalog.Topologies(ctx); err != nil {
			return nil, err
		}
	}
	through = map[segment.Chain]segment.Seq{}
	for i := range l.epochs {
		c := segment.Chain{Epoch: l.epochs[i].Epoch, Shard: segment.ShardOf(s.Name, l.epochs[i].Shards)}
		switch {
		case c.Epoch == s.LiveFrom.Epoch && s.LiveFrom.Seq > 1:
			through[c] = s.LiveFrom.Seq - 1
		case c.Epoch < s.LiveFrom.Epoch:
			end, err := l.endOf(ctx, c)
			if err != nil {
				return nil, err
			}
			// A stream created after the chain was closed has no rows in it.
			if end.Next > 1 && (!end.Closed || s.Created.Before(end.Sealed.Add(closeSkew))) {
				through[c] = end.Next - 1
			}
		}
	}
	return through, nil
}

func (l *locator) endOf(ctx context.Context, c segment.Chain) (catalog.SlotRow, error) {
	if end, ok := l.ends[c]; ok {
		return end, nil
	}
	row, err := l.Catalog.Chain(ctx, c)
	if err != nil {
		return catalog.SlotRow{}, err
	}
	end, _, err := l.slotFrom(ctx, c, row.AbsorbedEnd-1)
	if err == nil {
		end.Next = row.NextSeq // the slot's row may have been removed
		l.ends[c] = end
	}
	return end, err
}

// addSpans extends each chain's spans to the end of the streams' deleted rows.
func (l *locator) addSpans(ctx context.Context, spans map[segment.Chain][]deadSpan, streams []catalog.Stream) error {
	for i := range streams {
		through, err := l.deletedThrough(ctx, &streams[i])
		if err != nil {
			return err
		}
		for c, last := range through {
			if have := spans[c]; len(have) == 0 || have[len(have)-1].last < last {
				spans[c] = append(have, deadSpan{last: last})
			}
		}
	}
	return nil
}
