package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/health"
)

// DeploymentHeader names the deployment in the response to GET /v1/shards.
const DeploymentHeader = "Strandline-Deployment"

func (s *server) status(w http.ResponseWriter, r *http.Request) (_ *health.Report, err error) {
	var q broker.StatusQuery
	if q.Objects, err = boolParameter(r, "objects", "true"); err != nil {
		return nil, err
	}
	if q.Writers, err = boolParameter(r, "writers", "false"); err != nil {
		return nil, err
	}
	return s.session(w, r).Status(r.Context(), q)
}

func boolParameter(r *http.Request, name, standard string) (bool, error) {
	text := cmp.Or(r.URL.Query().Get(name), standard)
	value, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%w: %s=%q: use true or false", broker.ErrInvalid, name, text)
	}
	return value, nil
}

func (s *server) served(w http.ResponseWriter, r *http.Request) ([]health.Shard, error) {
	return s.session(w, r).OwnShards()
}

// namingDeployment sets DeploymentHeader, also for a token that can delete but not read.
func (s *server) namingDeployment(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(DeploymentHeader, s.Broker.Deployment().String())
		next.ServeHTTP(w, r)
	})
}
