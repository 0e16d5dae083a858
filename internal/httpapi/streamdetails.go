package httpapi

import (
	"net/url"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// StreamDetails is what details=true adds to a listed stream.
type StreamDetails struct {
	streamops.Details
	Retention *RetentionRule `json:"retention,omitempty"`
	// Cursors are the first DefaultPage of the stream's cursors, with cursors=true.
	Cursors []streamops.CursorStatus `json:"cursors,omitempty"`
}

func streamQueryOf(q url.Values) (query broker.StreamQuery, err error) {
	query.Prefix, query.After = q.Get("prefix"), q.Get("after")
	if query.Limit, err = limitOf(q.Get("limit"), defaultList, MaxList); err != nil {
		return query, err
	}
	if query.Live, err = boolParam(q, "live"); err != nil {
		return query, err
	}
	if query.Details, err = boolParam(q, "details"); err != nil {
		return query, err
	}
	if query.Published, err = boolParam(q, "published"); err != nil {
		return query, err
	}
	query.Cursors, err = boolParam(q, "cursors")
	return query, err
}

func detailsOf(st *broker.Stream) *StreamDetails {
	if st.Details == nil {
		return nil
	}
	d := &StreamDetails{Details: *st.Details, Cursors: st.Cursors}
	if d.RuleAge != 0 {
		d.Retention = new(ruleOut(catalog.Rule{Prefix: d.RulePrefix, Age: d.RuleAge, Idle: d.RuleIdle}))
	}
	return d
}
