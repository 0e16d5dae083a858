package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/service/broker"
)

type groupPage struct {
	Groups []broker.GroupLag `json:"groups"`
	Next   string            `json:"next,omitempty"`
}

func (s *server) listGroups(w http.ResponseWriter, r *http.Request) (page groupPage, err error) {
	q := r.URL.Query()
	query := broker.GroupQuery{Stream: q.Get("stream"), After: q.Get("after")}
	if query.Limit, err = limitOf(q.Get("limit"), DefaultPage, MaxPage); err != nil {
		return page, err
	}
	page.Groups, page.Next, err = s.session(w, r).GroupLags(r.Context(), query)
	return page, err
}
