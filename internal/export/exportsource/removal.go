package exportsource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Removal is rows of one stream that were erased or purged, so that no copy may keep them. It has only
// hashes of the name, because checkpoints store it.
type Removal struct {
	// Stream is zero for an erasure from a stream whose name nobody knows any more.
	Stream forgotten.NameHash `json:"stream,string,omitempty"`
	// Before is set for a purge, and follows its rows.
	Before segment.Pos `json:"before,omitzero"`
	// The other fields are set for an erasure.
	Tag   erasure.Tag   `json:"tag,string,omitempty"`
	Chain segment.Chain `json:"chain,omitzero"`
	Seqs  erasure.Seqs  `json:"seqs,omitzero"`
}

// Cause returns Purged or Erased.
func (r *Removal) Cause() StaleCause {
	if r.Before != (segment.Pos{}) {
		return Purged
	}
	return Erased
}

// erasureMark is the newest commit of erasures that a read has handled. A restore or a failover can give
// its serial to another commit, but not its time.
type erasureMark struct {
	Serial uint64    `json:"serial,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// erasures is the erased rows that a cursor has not handled.
type erasures struct {
	byTag map[erasure.Tag][]erasure.Entry
	mark  erasureMark // after them
	// missed means that the catalog has dropped entries that followed the cursor's mark.
	missed bool
}

// loadErasures returns all entries if the catalog does not have the commit of seen.
func (r *run) loadErasures(ctx context.Context, seen erasureMark) (erasures, error) {
	head, err := erasure.LoadHead(ctx, r.catalog)
	if err != nil {
		return erasures{}, fmt.Errorf("check for erased rows: %w", err)
	}
	if head.Serial == 0 {
		return erasures{}, nil
	}
	var all []erasure.Entry
	for _, c := range r.chains {
		entries, err := erasure.Entries(ctx, r.catalog, c.row.Chain)
		if err != nil {
			return erasures{}, err
		}
		// A later commit may also have entries in the chains that are already read.
		all = append(all, slices.DeleteFunc(entries, func(e erasure.Entry) bool { return e.Serial > head.Serial })...)
	}
	later, err := erasure.LoadHead(ctx, r.catalog) // it covers a page that was dropped meanwhile
	if err != nil {
		return erasures{}, fmt.Errorf("check for erased rows: %w", err)
	}
	found := erasures{byTag: map[erasure.Tag][]erasure.Entry{}, missed: later.Dropped.After(seen.At)}
	sameHistory := slices.ContainsFunc(all, func(e erasure.Entry) bool { return e.Serial == seen.Serial && e.At.Equal(seen.At) })
	for _, e := range all {
		if e.Serial >= found.mark.Serial {
			found.mark = erasureMark{Serial: e.Serial, At: e.At}
		}
		if !sameHistory || e.Serial > seen.Serial {
			found.byTag[e.Stream] = append(found.byTag[e.Stream], e)
		}
	}
	if len(found.byTag) == 0 {
		return found, nil
	}
	// Until then, a server's scan could deliver rows that the new mark has passed.
	return found, wakeup.Sleep(ctx, erasure.Lease)
}

// startErasures passes all earlier erasures, because no file has their rows.
func (r *run) startErasures(ctx context.Context) error {
	found, err := r.loadErasures(ctx, erasureMark{})
	r.erased = found.mark
	return err
}

// reportRemovals passes the erasures and purges since the previous read to the handler. It returns findings for
// those that the catalog no longer knows exactly.
func (r *run) reportRemovals(ctx context.Context) ([]Stale, error) {
	// Release 0.7.0 stores no mark, and leaves all removed rows in the files.
	neverChecked := r.cursor.Erasures == nil
	var seen erasureMark
	if !neverChecked {
		seen = *r.cursor.Erasures
	}
	found, err := r.loadErasures(ctx, seen)
	if err != nil {
		return nil, err
	}
	r.erased = found.mark
	removals, uncertain := r.namedRemovals(found.byTag, neverChecked)
	if neverChecked && !r.limited {
		unnamed, err := r.unnamedRemovals(ctx, found.byTag)
		if err != nil {
			return nil, err
		}
		removals = append(removals, unnamed...)
	}
	if len(removals) > 0 && r.handler.Removed != nil {
		if err := r.handler.Removed(removals); err != nil {
			return nil, err
		}
	}
	var stale []Stale
	if len(uncertain) > 0 {
		stale = append(stale, Stale{
			Cause: Purged, Certainty: Possible, Streams: uncertain,
			Message: "rows were deleted after they were exported, and more streams were purged since the previous run than the catalog remembers",
		})
	}
	if found.missed {
		stale = append(stale, Stale{
			Cause: Erased, Certainty: Possible,
			Message: "more rows were erased since the previous run than the catalog remembers, so any file may hold some of them",
		})
	}
	return stale, nil
}

// namedRemovals covers the streams of the previous listing and of this one, and takes their entries out of erased.
// uncertain has those that may have been purged.
func (r *run) namedRemovals(erased map[erasure.Tag][]erasure.Entry, neverChecked bool) (removals []Removal, uncertain []string) {
	if len(erased) == 0 && r.purges.Empty() {
		return nil, nil
	}
	add := func(name string, handled, before segment.Pos) {
		if handled.Less(before) {
			removals = append(removals, Removal{Stream: forgotten.HashOf(name), Before: before})
		}
		tag := erasure.TagOf(name)
		for _, e := range erased[tag] {
			removals = append(removals, Removal{Stream: forgotten.HashOf(name), Tag: tag, Chain: e.Chain, Seqs: e.Seqs})
		}
		delete(erased, tag)
	}
	for known := range r.cursor.Streams.all {
		if neverChecked {
			known.LiveFrom = segment.Pos{}
		}
		before, mayBeMore := r.purgedBefore(&known)
		add(known.Name, known.LiveFrom, before)
		if mayBeMore {
			uncertain = append(uncertain, known.Name)
		}
	}
	for now := range r.listing.all {
		// The files can have the rows of a forgotten stream of the same name.
		if _, known := r.cursor.Streams.get(now.Name); !known {
			add(now.Name, segment.Pos{}, r.purges.Before(now.Name))
		}
	}
	return removals, uncertain
}

// purgedBefore returns the position before which a stream's rows are certainly purged, and whether a
// purge that the catalog no longer remembers may have covered further ones.
func (r *run) purgedBefore(known *entry) (_ segment.Pos, mayBeMore bool) {
	before := r.purges.Before(known.Name)
	allPurged := known.Last.Less(before) || known.Last.Less(known.LiveFrom)
	// A name's entry is that of its latest purge.
	if allPurged || before != (segment.Pos{}) || !r.purges.MayHaveMissed(known.Name, r.cursor.Purges) {
		return before, false
	}
	if _, gone := r.gone[known.Name]; !gone {
		now, _ := r.listing.get(known.Name)
		return before, known.LiveFrom.Less(now.LiveFrom)
	}
	belowHorizon := known.Last.Less(r.horizon.End(known.Name))
	if belowHorizon && !known.Last.Less(r.horizon.UnpurgedEnd(known.Name)) {
		return known.Last.Next(), false
	}
	return before, belowHorizon
}

// unnamedRemovals covers the streams that earlier runs have dropped from the cursor: all purges, and the
// erasures from streams that the catalog has forgotten. They may belong to any prefix.
func (r *run) unnamedRemovals(ctx context.Context, erased map[erasure.Tag][]erasure.Entry) (removals []Removal, _ error) {
	for name, before := range r.purges.All {
		removals = append(removals, Removal{Stream: name, Before: before})
	}
	if len(erased) == 0 {
		return removals, nil
	}
	err := streamops.EachStream(ctx, r.catalog, "", "", func(unselected *catalog.Stream) (bool, error) {
		delete(erased, erasure.TagOf(unselected.Name))
		return len(erased) > 0, nil
	})
	for _, tag := range slices.Sorted(maps.Keys(erased)) {
		for _, e := range erased[tag] {
			removals = append(removals, Removal{Tag: tag, Chain: e.Chain, Seqs: e.Seqs})
		}
	}
	return removals, err
}
