package topics

import (
	"context"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// includeUnpublished extends the views to every acknowledged record. For Latest, it also deletes the
// records that await salvage. Topics are paused concurrently, so that they share uploads.
func (s *Session) includeUnpublished(ctx context.Context, all partitionDeletes) error {
	byTopic := map[string]partitionDeletes{}
	for _, d := range all {
		byTopic[d.Topic] = append(byTopic[d.Topic], d)
	}
	return journal.Batch(ctx, func(batch context.Context) error {
		inParallel(ctx, slices.Sorted(maps.Keys(byTopic)), func(ctx context.Context, name string) {
			failAll(byTopic[name], s.includeUnpublishedOf(ctx, batch, byTopic[name]))
		})
		return nil
	})
}

// includeUnpublishedOf handles one topic. Views are read outside the batch, because loading a
// partition can need a journal entry at once.
func (s *Session) includeUnpublishedOf(ctx, batch context.Context, all partitionDeletes) (err error) {
	defer confinePanic(&err)
	streams := all.streams()
	paused := s.broker.PrefixCache().Get().Streams(all[0].Topic)
	if len(streams) == 1 {
		paused = streams[0]
	}
	covered := map[string]bool{}
	obstacle, err := s.caller.WithAllRowsOf(ctx, []string{paused}, streams, func(ctx context.Context, names []string) error {
		for _, name := range names {
			covered[name] = true
		}
		own := where(active(all), func(d *partitionDelete) bool { return covered[d.open.stream] })
		for _, d := range own {
			d.Err = readView(ctx, d)
			if d.Err == nil && d.latest == nil {
				d.latest = new(d.view.end.Next)
			}
		}
		return s.deleteStranded(batch, where(active(own), func(d *partitionDelete) bool { return d.Before == Latest }))
	})
	failAll(where(all, func(d *partitionDelete) bool { return !covered[d.open.stream] }), obstacle)
	return err
}

// streams returns the distinct streams, in order.
func (all partitionDeletes) streams() []string {
	names := make([]string, len(all))
	for i, d := range all {
		names[i] = d.open.stream
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// deleteStranded keeps salvage from restoring the records of paused partitions.
func (s *Session) deleteStranded(ctx context.Context, all partitionDeletes) error {
	last, err := s.broker.LastRows(ctx, all.streams())
	if err != nil {
		return err
	}
	for _, d := range all {
		if d.view.end.Last.Less(last[d.open.stream]) { // this writer has been replaced
			d.Err = &localtier.NotOwnerError{Stream: d.open.stream, Shard: d.open.log.Chain().Shard}
		}
	}
	// Rows are stranded only when the owner changes, so an earlier delete in this term has covered them.
	terms := map[broker.Log]segment.Term{}
	var streams []catalog.Stream
	for _, d := range all {
		if _, read := terms[d.open.log]; read || !d.final().stranded {
			continue
		}
		row, err := s.broker.Catalog().Chain(ctx, d.open.log.Chain())
		if err != nil {
			return err
		}
		terms[d.open.log] = row.Term
	}
	unrecorded := where(active(all), func(d *partitionDelete) bool { return !d.final().stranded || terms[d.open.log] != d.open.log.Term() })
	for _, name := range unrecorded.streams() {
		streams = append(streams, catalog.Stream{Name: name, Last: last[name]})
	}
	return s.broker.Parts().Streams.DeleteStranded(ctx, streams)
}
