package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// TrimOwned is Trim for many streams of this writer, at positions that it has read from its log. It
// uploads each shard at most once, and holds no append. It returns the errors by stream.
// It is the last step of DeleteRecords, which checks the deletion protection before its first.
func (s *Session) TrimOwned(ctx context.Context, below map[string]segment.Pos) map[string]error {
	failed := map[string]error{}
	var cuts []catalog.StreamCut
	for _, stream := range slices.Sorted(maps.Keys(below)) {
		if failed[stream] = s.checkOwnedTrim(ctx, stream); failed[stream] == nil {
			cuts = append(cuts, catalog.StreamCut{Name: stream, Below: below[stream]})
		}
	}
	missing, err := s.publishThrough(ctx, cuts)
	for _, cut := range missing {
		failed[cut.Name] = err
	}
	cuts = slices.DeleteFunc(cuts, func(cut catalog.StreamCut) bool { return failed[cut.Name] != nil })
	for page := range slices.Chunk(cuts, topic.Page) {
		err := s.trimPage(ctx, page)
		for _, cut := range page {
			failed[cut.Name] = err
		}
	}
	return failed
}

// checkOwnedTrim admits an admin token, or a principal that may delete a partition's records.
func (s *Session) checkOwnedTrim(ctx context.Context, stream string) error {
	g, err := s.Grant(Need{Operation: acl.Delete, Scopes: []string{access.Admin}})
	if err != nil {
		return err
	}
	if err := g.Check(onStream(s.prefix.Get(), stream)); err != nil {
		return err
	}
	return s.checkTrimmer(ctx, stream)
}

// publishThrough uploads pending rows if a cut is beyond the published ones. It returns the cuts that
// may still be, and the reason.
func (s *Session) publishThrough(ctx context.Context, cuts []catalog.StreamCut) (missing []catalog.StreamCut, _ error) {
	if s.writer == nil || s.streams == nil {
		return cuts, ErrCannotDelete
	}
	missing, err := s.beyondPublished(ctx, cuts)
	if err != nil || len(missing) == 0 {
		return missing, err
	}
	flushErr := s.writer.Flush(ctx) // it may concern only other shards
	missing, err = s.beyondPublished(ctx, missing)
	if err != nil || len(missing) == 0 {
		return missing, err
	}
	return missing, fmt.Errorf("nothing was deleted, because pending rows could not be uploaded; repeat the request: %w", cmp.Or(flushErr, catalog.ErrUnavailable))
}

// beyondPublished returns all cuts if it fails.
func (b *Broker) beyondPublished(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.StreamCut, error) {
	names := make([]string, len(cuts))
	for i := range cuts {
		names[i] = cuts[i].Name
	}
	last, err := b.LastRows(ctx, names)
	if err != nil {
		return cuts, err
	}
	return slices.DeleteFunc(slices.Clone(cuts), func(cut catalog.StreamCut) bool { return !last[cut.Name].Next().Less(cut.Below) }), nil
}

// LastRows returns the position of each stream's last published row, or zero. Unlike
// catalog.FindStreams, it fails if the bucket has slots that the catalog has lost.
func (b *Broker) LastRows(ctx context.Context, streams []string) (map[string]segment.Pos, error) {
	last := make(map[string]segment.Pos, len(streams))
	for page := range slices.Chunk(streams, topic.Page) {
		requests := make([]catalog.PlanRequest, len(page))
		for i, stream := range page {
			requests[i] = catalog.PlanRequest{Stream: stream, Limit: 1}
		}
		plans, err := streambatch.PlanStreams(ctx, b.catalog, requests)
		if err != nil {
			return nil, err
		}
		for i, stream := range page {
			last[stream] = plans[i].Stream.Last
		}
	}
	return last, nil
}

func (s *Session) trimPage(ctx context.Context, cuts []catalog.StreamCut) error {
	err := s.streams.Trim(ctx, cuts)
	outcomes := make([]Outcome, len(cuts))
	for i, cut := range cuts {
		outcomes[i] = trimEvent(cut.Name, cut.Below.String(), false).outcome(err)
	}
	s.RecordEvents(ctx, outcomes)
	moved := slices.ContainsFunc(cuts, func(cut catalog.StreamCut) bool { return !s.StreamLog(cut.Name).Exists() })
	s.endLeases(ctx, "", err == nil && moved) // the empty prefix matches every partition
	return err
}
