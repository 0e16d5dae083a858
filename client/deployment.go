package client

import (
	"errors"
	"net/http"
	"slices"
)

// deploymentHeader names the server's deployment in a response, and the intended one in a request.
// After a crash, a server of another deployment may be listening at an owner's address. Only the
// configured URLs decide which deployment is meant, so a client continues after a restore behind them.
const deploymentHeader = "Strandline-Deployment"

var errOtherDeployment = errors.New("the owner's address now serves another deployment")

// nameDeployment makes a server at an advertised address refuse the request unless it is of this deployment.
func (c *Client) nameDeployment(req *http.Request, base string) {
	if id := c.deployment.Load(); id != nil && !slices.Contains(c.urls, base) {
		req.Header.Set(deploymentHeader, *id)
	}
}

// checkDeployment learns the deployment from a configured server, and treats a server of another one as unreachable.
func (c *Client) checkDeployment(req *http.Request, resp *http.Response, base string) error {
	theirs := resp.Header.Get(deploymentHeader)
	if theirs == "" {
		return nil // a proxy or an older release has responded
	}
	if slices.Contains(c.urls, base) {
		if known := c.deployment.Load(); known == nil || *known != theirs {
			c.deployment.Store(new(theirs))
		}
		return nil
	}
	if wanted := req.Header.Get(deploymentHeader); wanted == "" || wanted == theirs {
		return nil
	}
	refused := resp.StatusCode == http.StatusMisdirectedRequest
	return &lostError{sent: !refused, err: errOtherDeployment}
}
