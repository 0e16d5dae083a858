package sim

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// readToEnd reads a stream from a server that has no shard, and reports whether that succeeded. Such a read
// confirms its end, so it must also have the rows of stored slots.
func (p *process) readToEnd(h http.Handler, stream string, limit time.Duration) (complete bool) {
	k := p.sim.check
	p.beginRead()
	tip := k.publishedEnd(stream)
	ctx, cancel := context.WithTimeout(p.ctx, limit)
	defer cancel()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/streams/"+url.PathEscape(stream)+"/rows", http.NoBody))
	if !p.alive() || ctx.Err() != nil { // a client that has left gets no error
		return false
	}
	lines, end, err := linesOf(w.Code, w.Body.Bytes())
	if err != nil {
		k.violated("I7", "%s read %q: %v", p.name, stream, err)
		return false
	}
	p.hit("finite read " + end.Code)
	complete = end.Code == "fine" || end.Code == "no-such-stream"
	rows := make([]got, len(lines))
	for i := range lines {
		rows[i] = lines[i].row()
	}
	k.update(func() {
		if k.switchedDuring(p) {
			k.everStored(p, stream, rows)
			return
		}
		k.sim.cat.View(func(v memory.View) {
			if next, ok := k.given(v, p, stream, segment.Pos{}, rows); ok && complete {
				k.skipped(v, p, stream, next, tip)
			}
		})
	})
	return complete
}
