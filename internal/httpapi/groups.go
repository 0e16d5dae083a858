package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/server/lag"
)

type groupPage struct {
	Groups []groups.Lag `json:"groups"`
	Next   string       `json:"next,omitempty"`
}

func (s *server) listGroups(w http.ResponseWriter, r *http.Request) (page groupPage, err error) {
	q := r.URL.Query()
	query := groups.LagQuery{Group: q.Get("group"), Topic: q.Get("topic"), Stream: q.Get("stream"), After: q.Get("after")}
	if query.Limit, err = limitOf(q.Get("limit"), DefaultPage, MaxPage); err != nil {
		return page, err
	}
	if query.Estimate, err = boolParam(q, "estimate"); err != nil {
		return page, err
	}
	page.Groups, page.Next, err = s.Stack.Groups.For(s.session(w, r)).GroupLags(r.Context(), query)
	return page, err
}

func (s *server) showLag(w http.ResponseWriter, r *http.Request) (lag.Summary, error) {
	return s.Stack.Lag.Summary(r.Context(), s.session(w, r), r.URL.Query().Get("group"), r.URL.Query().Get("topic"))
}
