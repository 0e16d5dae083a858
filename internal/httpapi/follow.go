package httpapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// resumeHeader is the parameter that replaces tail= or from=now when a follower reconnects before
// its first row. Repeating the original request would skip the rows appended in between.
const resumeHeader = "Strandline-Resume"

// follow serves a request with follow=true.
func (s *server) follow(w http.ResponseWriter, r *http.Request, b *bounds, run func(feed.Sink) error) {
	if !take(s.places.follows, accountOf(w), func() { s.followAdmitted(w, r, b, run) }) {
		busy(w)
	}
}

// followAdmitted is follow for a request that already counts as a follower.
func (s *server) followAdmitted(w http.ResponseWriter, r *http.Request, b *bounds, run func(feed.Sink) error) {
	events, err := wantsEvents(r.Header)
	if b.format == rowformat.Logs {
		events, err = false, mustAccept(r.Header, "text/plain")
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out := &outlet{rowWriter: newRowWriter(w, r), events: events, decoder: s.decoderFor(w, r, s.session(w, r))}
	if b.format == rowformat.Logs {
		out.logs, out.marked = &rowformat.LogLines{Streams: b.manyStreams}, false
		w.Header().Del(endMarkerHeader)
	}
	if b.Filter != nil {
		out.filter, b.Filter.Passed = b.filter, out.passed
	}
	if b.relativeSince {
		out.startID = "since=" + b.Since.UTC().Format(time.RFC3339Nano)
	}
	out.expose = func(stream string, row *segment.Row) { s.Broker.Expose(context.Background(), stream, row) }
	if err = run(out); err == nil {
		err = out.end()
	}
	switch {
	case err == nil || out.gone || r.Context().Err() != nil && !errors.Is(err, access.ErrRevoked): // the client is gone
	case !out.begun:
		s.fail(w, r, err)
	default:
		p := s.problemFor(err)
		s.log(w, r, p, err)
		out.fail(p)
		breakOff(w, r)
	}
}

func resumeParameter(r *broker.Range) string {
	switch {
	case r.Start != nil:
		return "after=" + r.Start.String()
	case r.From == segment.Pos{}:
		return "from="
	}
	return "from=" + r.From.String()
}
