package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

// DeploymentHeader names the deployment in the response to GET /v1/shards.
const DeploymentHeader = "Strandline-Deployment"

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

// namingDeployment sets DeploymentHeader, also for a token that can delete but not read.
func (s *server) namingDeployment(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(DeploymentHeader, s.Broker.Deployment().String())
		next.ServeHTTP(w, r)
	})
}

// namingDeploymentToPeers lets Remote notice that an owner's address now serves another deployment.
func (s *server) namingDeploymentToPeers(next http.Handler) http.Handler {
	named := s.namingDeployment(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if headerValue(r.Header, forwardHeader) == forwardDone {
			named.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
