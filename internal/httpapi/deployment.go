package httpapi

import (
	"fmt"
	"net/http"

	"github.com/strandline/strandline/segment"
)

// DeploymentHeader names the server's deployment in a response, and the intended one in a request.
// After a crash, a server of another deployment may be listening at an owner's address.
const DeploymentHeader = "Strandline-Deployment"

// inOwnDeployment names the deployment, and refuses a request for another one. It needs no token,
// so that the caller can tell a wrong server from a wrong token.
func (s *server) inOwnDeployment(next http.Handler) http.Handler {
	if s.Broker.Deployment() == (segment.UUID{}) {
		return next
	}
	own := s.Broker.Deployment().String()
	value := []string{own} // all responses share it
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()[DeploymentHeader] = value
		if wanted := headerValue(r.Header, DeploymentHeader); wanted != "" && wanted != own {
			writeProblem(w, problem{
				Status: http.StatusMisdirectedRequest, Code: "not-owner", Title: "wrong deployment",
				Detail: fmt.Sprintf("the request is for deployment %.64q, but this server belongs to %s, so nothing was done; ask another server for the owner", wanted, own),
			})
			return
		}
		next.ServeHTTP(w, r)
	})
}
