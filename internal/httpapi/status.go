package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

func (s *server) status(w http.ResponseWriter, r *http.Request) (*health.Report, error) {
	var q broker.StatusQuery
	params := r.URL.Query()
	if err := boolParams(params, map[string]*bool{"objects": &q.Objects, "writers": &q.Writers, "probe": &q.Probe, "partial": &q.Partial}); err != nil {
		return nil, err
	}
	q.Objects = q.Objects || !params.Has("objects")
	return s.session(w, r).Status(r.Context(), q)
}

func (s *server) served(w http.ResponseWriter, r *http.Request) ([]health.Shard, error) {
	return s.session(w, r).OwnShards()
}

func (s *server) kafkaEntry(w http.ResponseWriter, r *http.Request) (health.KafkaEntry, error) {
	return s.session(w, r).OwnEntry()
}

func (s *server) limitedCallers(w http.ResponseWriter, r *http.Request) ([]access.LimitedCaller, error) {
	return s.session(w, r).LimitedCallers()
}
