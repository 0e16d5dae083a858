package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
)

// readsEachResult reports whether the caller is a forwarding writer or the Go client, which
// identifies itself with endMarkerHeader. Both retry or report each stream by its own result, and
// would take an error status for the result of all.
func readsEachResult(h http.Header) bool {
	goClient := headerValue(h, endMarkerHeader) != "" && strings.HasPrefix(h.Get("User-Agent"), "Go-http-client/")
	return goClient || headerValue(h, forwardHeader) == forwardDone
}

// failAll responds to a request in which every append failed. The problem also has the results.
func failAll(w http.ResponseWriter, shards uint32, appends []broker.Append, problems []*problem) {
	p := worstOf(appends, problems)
	p.Detail = fmt.Sprintf("every append failed; see results. Stream %q: %s", p.Stream, p.Detail)
	p.Shards = shards
	for _, failure := range problems {
		p.Results = append(p.Results, appendResult{Error: failure})
	}
	writeProblem(w, p)
}

// failEvents responds with one stream's error, because shippers take every 2xx status for an
// acknowledgement.
func failEvents(w http.ResponseWriter, appends []broker.Append, problems []*problem) {
	p := worstOf(appends, problems)
	failed := len(slices.DeleteFunc(slices.Clone(problems), func(p *problem) bool { return p == nil }))
	outcome := "every stream failed"
	if failed < len(appends) {
		outcome = fmt.Sprintf("%d of %s failed, and the events of the others are stored; a retry with the same %s does not repeat them",
			failed, printable.Count(len(appends), "stream"), idempotencyHeader)
	}
	p.Detail = fmt.Sprintf("%s. Stream %q: %s", outcome, p.Stream, p.Detail)
	writeProblem(w, p)
}

// worstOf returns the problem that represents a request. It prefers one that makes senders retry.
func worstOf(appends []broker.Append, problems []*problem) (worst problem) {
	notApplied := true
	for i, failure := range problems {
		notApplied = notApplied && failure != nil && failure.NotApplied
		if failure != nil && failure.Status > worst.Status {
			worst = *failure
			worst.Stream = appends[i].Stream
		}
	}
	worst.NotApplied = notApplied
	return worst
}
