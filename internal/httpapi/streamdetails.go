package httpapi

import (
	"context"
	"net/url"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streamops"
)

// StreamDetails is what details=true adds to a listed stream.
type StreamDetails struct {
	streamops.Details
	Retention *RetentionRule `json:"retention,omitempty"`
	// Cursors are the first DefaultPage of the stream's cursors, with cursors=true.
	Cursors []streamops.CursorStatus `json:"cursors,omitempty"`
}

type detailer func(context.Context, *catalog.Stream) (*StreamDetails, error)

// detailerFor returns nil if the listing has no details. A detailer makes no bucket request.
func (s *server) detailerFor(q url.Values) (detailer, error) {
	details, err := boolParam(q, "details")
	if err != nil {
		return nil, err
	}
	cursors, err := boolParam(q, "cursors")
	if err != nil || !details && !cursors || s.Streams == nil {
		return nil, err
	}
	describer := s.Streams.NewDescriber()
	return func(ctx context.Context, st *catalog.Stream) (_ *StreamDetails, err error) {
		var d StreamDetails
		if d.Details, err = describer.Describe(ctx, st); err != nil {
			return nil, err
		}
		if d.RuleAge != 0 {
			d.Retention = &RetentionRule{Prefix: d.RulePrefix, Age: streamops.FormatAge(d.RuleAge)}
		}
		if cursors {
			d.Cursors, _, err = s.Streams.Cursors(ctx, streamops.CursorQuery{Stream: st.Name, Limit: DefaultPage, CatalogOnly: true})
		}
		return &d, err
	}, nil
}
