package exportsource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// listStreams gives each chain the part's streams that may have rows left in it.
func (r *run) listStreams(ctx context.Context) error {
	if err := r.cursor.upgrade(); err != nil {
		return err
	}
	chains := map[segment.Chain]*chainRead{}
	for _, c := range r.chains {
		chains[c.row.Chain] = c
	}
	epochs := slices.CompactFunc(slices.Clone(r.chains), func(a, b *chainRead) bool { return a.row.Epoch == b.row.Epoch })
	r.listing = &table{}
	add := func(st *catalog.Stream) (bool, error) {
		if !r.selects(st.Name) {
			return true, nil
		}
		if !r.listing.accepts(st.Name) {
			return false, fmt.Errorf("%w: it listed stream %q out of order; run strandline fsck", catalog.ErrCorrupt, st.Name)
		}
		e := entry{Stream: *st}
		if seen := r.lastKnown(e.Name); e.Last.Less(seen) { // a rebuild does not find expired rows
			e.Last = seen
		}
		r.listing.add(&e)
		r.hasPartitions = r.hasPartitions || r.topics.Has(e.Name)
		owned := false
		for _, epoch := range epochs {
			c := chains[segment.Chain{Epoch: epoch.row.Epoch, Shard: segment.ShardOf(e.Name, epoch.shards)}]
			if c == nil || !r.query.owns(e.Name, c.shards) {
				continue
			}
			owned = true
			if c.isPending(&e) {
				c.members.add(&e)
			}
		}
		if owned {
			r.owned++
		}
		return true, nil
	}
	for _, prefix := range r.query.prefixes() {
		if err := streamops.EachStream(ctx, r.catalog, prefix, "", add); err != nil {
			return err
		}
	}
	return nil
}

// selects takes a name that has the query's prefix.
func (r *run) selects(name string) bool {
	return !strings.HasPrefix(name, "~") && (r.query.Topic == "" || r.topics.Has(name))
}

// lastKnown returns a stream's last row in the cursor's listing, or zero.
func (r *run) lastKnown(name string) segment.Pos {
	e, _ := r.cursor.Streams.get(name)
	return e.Last
}

// startsOver reports whether a listed stream has none of the rows that the previous listing saw.
func (r *run) startsOver(e *entry) bool {
	_, recreated := r.gone[e.Name]
	known, ok := r.cursor.Streams.get(e.Name)
	return recreated || !ok || known.Last.Less(e.LiveFrom)
}

// recordListing moves the cursor past the removed rows, and remembers the streams.
func (r *run) recordListing() {
	postponed := map[string]entry{} // a read with a later Until may have to report them
	for _, c := range r.chains {
		c.members = c.members.trimmed()
		c.skipRemoved(c.members.all)
		c.at.pack()
		c.at.Listed = max(c.at.Listed, c.end)
		for name := range r.gone {
			if len(c.at.lookup(name).Passes) > 0 {
				known, _ := r.cursor.Streams.get(name)
				postponed[name] = r.remembered(&known)
			}
		}
	}
	listed := func(yield func(entry) bool) {
		for e := range r.listing.all {
			if !yield(r.remembered(&e)) {
				return
			}
		}
	}
	r.cursor.Streams = merged(listed, slices.SortedFunc(maps.Values(postponed), byName))
	r.cursor.Purges, r.cursor.Undeletes = r.purges.SeenAfter(r.cursor.Purges), r.undeletes.SeenAfter(r.cursor.Undeletes)
	r.cursor.Erasures = new(r.erased)
	r.cursor.Kafka = r.cursor.Kafka || r.hasPartitions
	r.listing, r.gone = nil, nil
}

// remembered keeps the fields that a later run needs.
func (r *run) remembered(e *entry) entry {
	return entry{Stream: catalog.Stream{Name: e.Name, Last: e.Last, LiveFrom: r.purges.Before(e.Name)}}
}

func byName(a, b entry) int { return strings.Compare(a.Name, b.Name) }
