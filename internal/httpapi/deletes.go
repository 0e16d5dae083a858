package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/broker"
)

func (s *server) listDeletes(w http.ResponseWriter, r *http.Request) (broker.DeletesPage, error) {
	q := r.URL.Query()
	before, limit, err := eventPageOf(q)
	if err != nil {
		return broker.DeletesPage{}, err
	}
	return s.session(w, r).Deletes(r.Context(), broker.DeletesQuery{Stream: q.Get("stream"), Prefix: q.Get("prefix"), Before: before, Limit: limit})
}
