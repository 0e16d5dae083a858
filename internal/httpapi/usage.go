package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/health"
)

func (s *server) usage(w http.ResponseWriter, r *http.Request) (*health.Usage, error) {
	q := r.URL.Query()
	depth, err := strconv.Atoi(cmp.Or(q.Get("depth"), "1"))
	if err != nil || depth < 0 {
		return nil, fmt.Errorf("%w: depth=%.64q: must be 0 or more", broker.ErrInvalid, q.Get("depth"))
	}
	limit, err := limitOf(q.Get("limit"), health.DefaultUsageLimit, health.MaxUsageLimit)
	if err != nil {
		return nil, err
	}
	return s.session(w, r).Usage(r.Context(), health.UsageQuery{Prefix: q.Get("prefix"), Depth: depth, Limit: limit})
}

func (s *server) requests(w http.ResponseWriter, r *http.Request) (*health.Requests, error) {
	return s.session(w, r).Requests(r.Context())
}

func (s *server) activity(r *http.Request, cat catalog.Catalog) (health.RecentWork, error) {
	return health.ReadRecentWork(r.Context(), cat)
}
