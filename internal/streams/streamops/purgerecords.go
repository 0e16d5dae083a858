package streamops

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// PurgeRecord is what the deployment remembers of a name's purges.
type PurgeRecord struct {
	Stream string
	// Before follows the purged rows. It is zero if no purge is recorded or pending.
	Before segment.Pos
	// CompleteSince, if set, means that the record may lack purges that finished until then.
	CompleteSince time.Time
	// Created is zero if the catalog does not have the stream.
	Created time.Time
	// Erased has the stream's erased rows.
	Erased []erasure.Entry
	// Unsearched has the rows that erasures could not search. Each erasure of the stream has at least one entry.
	Unsearched []UnsearchedRows
	// ErasuresCompleteSince, if set, means that Erased and Unsearched may lack erasures until then.
	ErasuresCompleteSince time.Time
	// LastErasure is when the deployment's newest erasure was requested.
	LastErasure time.Time
	// LastCopyErasure is when rows were last erased from another stream that an undelete had copied rows into.
	LastCopyErasure time.Time
	// Deployment is the one whose positions the record has.
	Deployment segment.UUID
}

// UnsearchedRows is a stream's rows of one epoch before a seq, which were already deleted at the time of an erasure.
type UnsearchedRows struct {
	At     time.Time
	Before segment.Pos
}

// Purges returns one record for each name, in order.
func (m *Manager) Purges(ctx context.Context, names []string) ([]PurgeRecord, error) {
	purges, err := forgotten.LoadPurges(ctx, m.cat)
	if err != nil {
		return nil, err
	}
	streams, err := m.cat.FindStreams(ctx, names)
	if err != nil {
		return nil, err
	}
	settings, err := m.cat.Settings(ctx)
	if err != nil {
		return nil, err
	}
	created := make(map[string]time.Time, len(streams))
	for i := range streams {
		created[streams[i].Name] = streams[i].Created.UTC()
	}
	records := make([]PurgeRecord, len(names))
	for i, name := range names {
		records[i] = PurgeRecord{Stream: name, Before: purges.Before(name), Created: created[name], Deployment: settings.Deployment}
		if dropped := purges.Dropped(name); dropped != 0 {
			records[i].CompleteSince = time.Unix(0, int64(dropped)).UTC()
		}
	}
	if err := m.addErased(ctx, records); err != nil {
		return nil, err
	}
	return records, m.addSearches(ctx, records)
}

func (m *Manager) addErased(ctx context.Context, records []PurgeRecord) error {
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return err
	}
	byTag := map[erasure.Tag][]*PurgeRecord{}
	for i := range records {
		tag := erasure.TagOf(records[i].Stream)
		byTag[tag] = append(byTag[tag], &records[i])
	}
	var copies copyErasures
	for _, top := range epochs {
		for shard := range segment.Shard(top.Shards) {
			entries, err := erasure.Entries(ctx, m.state, segment.Chain{Epoch: top.Epoch, Shard: shard})
			if err != nil {
				return err
			}
			for _, e := range entries {
				copies.add(&e)
				for _, r := range byTag[e.Stream] {
					r.Erased = append(r.Erased, e)
				}
			}
		}
	}
	for i := range records {
		records[i].LastCopyErasure = copies.lastOutside(erasure.TagOf(records[i].Stream))
	}
	return nil
}

// copyErasures has the times of the newest erasures in two streams that an undelete had copied rows into.
type copyErasures struct {
	stream            erasure.Tag
	newest, elsewhere time.Time
}

func (c *copyErasures) add(e *erasure.Entry) {
	if !e.Restored {
		return
	}
	switch {
	case e.At.After(c.newest):
		c.stream, c.newest, c.elsewhere = e.Stream, e.At, c.lastOutside(e.Stream)
	case e.Stream != c.stream && e.At.After(c.elsewhere):
		c.elsewhere = e.At
	}
}

func (c *copyErasures) lastOutside(stream erasure.Tag) time.Time {
	if stream == c.stream {
		return c.elsewhere
	}
	return c.newest
}

// addSearches follows addErased, so that it covers a page that was dropped in between.
func (m *Manager) addSearches(ctx context.Context, records []PurgeRecord) error {
	head, err := erasure.LoadHead(ctx, m.state)
	if err != nil {
		return err
	}
	searches, err := erasure.LoadSearches(ctx, m.state)
	if err != nil {
		return err
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return err
	}
	for i := range records {
		r := &records[i]
		r.ErasuresCompleteSince, r.LastErasure = head.Dropped.UTC(), searches.LastErasure.UTC()
		if unknown := searches.UnknownUntil(r.Stream); unknown.After(head.Dropped) {
			r.ErasuresCompleteSince = unknown.UTC()
		}
		for _, search := range searches.Of(r.Stream) {
			r.addUnsearched(search, epochs)
		}
	}
	return nil
}

func (r *PurgeRecord) addUnsearched(search *erasure.SearchRecord, epochs []catalog.Topology) {
	for i := range epochs {
		c := segment.Chain{Epoch: epochs[i].Epoch, Shard: segment.ShardOf(r.Stream, epochs[i].Shards)}
		// A client may keep numbers as doubles.
		before := min(search.DeletedBefore(r.Stream, c), 1<<53)
		if before > 1 || c.Epoch == search.Epoch {
			r.Unsearched = append(r.Unsearched, UnsearchedRows{search.At, segment.Pos{Epoch: c.Epoch, Seq: before}})
		}
	}
}
