package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/server/health"
)

// readiness is the answer of a process that is ready.
type readiness struct {
	Status string         `json:"status"`
	Holds  []string       `json:"holds,omitempty"`
	Outage *health.Outage `json:"outage,omitempty"`
}

// ready says whether requests should come here: a writer whose shards all take rows (none
// is poisoned, fenced or halted, and the disk has room); without a writer, a process whose
// catalog and store answer.
func (s *server) ready(w http.ResponseWriter, r *http.Request) {
	err := s.Broker.Ready(r.Context())
	outage := s.Broker.Outage(err)
	if err != nil {
		detail := err.Error()
		if outage.Explains(err) {
			detail = outage.What + " " + outage.Next
		}
		w.Header().Set("Retry-After", "1")
		writeProblem(w, problem{Status: http.StatusServiceUnavailable, Code: "not-ready", Title: "not ready", Detail: detail, Outage: outage})
		return
	}
	answer := readiness{Status: "ready", Outage: outage}
	if s.Holds != nil {
		answer.Holds = s.Holds()
	}
	reply(w, http.StatusOK, answer)
}

// alive is cheap: a busy process is not a dead one, and one whose catalog is away is not
// mended by a restart.
func (s *server) alive(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(topicsChangedHeader) != "" {
		s.Stack.Topics.PollSoon()
	}
	if s.Run != "" {
		w.Header().Set(runHeader, s.Run)
	}
	if s.Isolation.HasCatalog() {
		w.Header().Set(catalogHeader, "true")
	}
	if len(s.Broker.Accounts().Limited()) > 0 {
		w.Header().Set(limitingHeader, "true")
	}
	setDependencies(w.Header(), s.Broker.Dependencies())
	reply(w, http.StatusOK, map[string]string{"status": "alive"})
}
