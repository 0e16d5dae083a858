package broker

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/streamops"
)

// StreamQuery selects streams.
type StreamQuery struct {
	Prefix, After string
	Limit         int // 0 is no limit
	// Details adds sizes and the retention rule, and Cursors also the first cursors. Neither reads the bucket.
	Details, Cursors bool
}

// Stream is a listed stream.
type Stream struct {
	catalog.Stream
	Details *streamops.Details // nil unless requested
	Cursors []streamops.CursorStatus
}

// listedCursors is how many of a stream's cursors a listing has.
const listedCursors = 100

// Streams calls each for the selected streams, by name.
func (s *Session) Streams(ctx context.Context, q StreamQuery, each func(*Stream) error) error {
	if err := s.Authorize(access.Read); err != nil {
		return err
	}
	describe := s.describer(q)
	listed := 0
	return streamops.EachStream(ctx, s.catalog, q.Prefix, q.After, func(st *catalog.Stream) (bool, error) {
		out := Stream{Stream: *st}
		if err := describe(ctx, &out); err != nil {
			return false, err
		}
		listed++
		return listed != q.Limit, each(&out)
	})
}

// describer returns a function that adds what a query asks for.
func (b *Broker) describer(q StreamQuery) func(context.Context, *Stream) error {
	if !q.Details && !q.Cursors || b.streams == nil {
		return func(context.Context, *Stream) error { return nil }
	}
	describer := b.streams.NewDescriber()
	return func(ctx context.Context, st *Stream) error {
		details, err := describer.Describe(ctx, &st.Stream)
		if st.Details = &details; err == nil && q.Cursors {
			st.Cursors, _, err = b.streams.Cursors(ctx, streamops.CursorQuery{Stream: st.Name, Limit: listedCursors, CatalogOnly: true})
		}
		return err
	}
}

// Rules returns the retention rules by prefix.
func (s *Session) Rules(ctx context.Context) (catalog.PrefixRules, error) {
	if err := s.Authorize(access.Read); err != nil {
		return nil, err
	}
	return s.streams.Rules(ctx)
}

// PreviewRule reports what a change of a retention rule would expire.
func (s *Session) PreviewRule(ctx context.Context, change streamops.RuleChange) (streamops.Expiring, error) {
	if err := s.Authorize(access.Admin); err != nil {
		return streamops.Expiring{}, err
	}
	return s.streams.PreviewRule(ctx, change)
}

// ChangeRule sets or removes a retention rule.
func (s *Session) ChangeRule(ctx context.Context, change streamops.RuleChange) error {
	if err := s.checkChange(); err != nil {
		return err
	}
	return s.streams.ChangeRule(ctx, change)
}
