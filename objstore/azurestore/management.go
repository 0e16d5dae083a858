package azurestore

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	policyPath = "/managementPolicies/default?api-version=2023-05-01"
	policyName = "the lifecycle policy"
	// maxPolicyBytes fits Azure's 100 rules, each with ten of the longest prefixes.
	maxPolicyBytes = 4 << 20
	// managementTimeout covers a token exchange and one request.
	managementTimeout = 10 * time.Second
)

// management reads from Azure Resource Manager, which accepts neither keys nor SAS tokens.
type management struct {
	account   *url.URL
	identity  azcore.TokenCredential
	transport *s3wire.Transport
}

func newManagement(cfg config, transport *s3wire.Transport) (*management, error) {
	if cfg.resource == nil || os.Getenv(envTokenFile) == "" {
		return nil, nil
	}
	identity, err := newWorkloadIdentity(cfg, transport)
	if err != nil {
		return nil, err
	}
	return &management{account: cfg.resource, identity: identity, transport: transport}, nil
}

// managementLimit leaves most of the caller's time to the store, so that a writer can start
// while the management API is unreachable.
func managementLimit(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(managementTimeout, time.Until(deadline)/4)
	}
	return managementTimeout
}

func (m *management) lifecycleRules(ctx context.Context) ([]lifecycleRule, error) {
	ctx, cancel := context.WithTimeout(ctx, managementLimit(ctx))
	defer cancel()
	token, err := m.identity.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{"https://" + m.account.Host + "/.default"}})
	if err != nil {
		return nil, s3wire.Verdict(&s3wire.Exchange{Op: opSettings}, policyName, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, m.account.String()+policyPath, nil)
	if err != nil {
		return nil, s3wire.Invalid(opSettings, policyName, err)
	}
	req.Header.Set("Authorization", "Bearer "+token.Token)
	resp, err := m.transport.Do(objstore.OpGet, policyName, req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxPolicyBytes))
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return nil, failure(opSettings, policyName, objstore.ErrUnavailable, err)
	}
	return parsePolicy(resp.StatusCode, body)
}

// parsePolicy accepts only an explicit list, or Azure's code for a missing policy, as evidence of no rules.
// Its errors omit the response's message, which may quote a token.
func parsePolicy(status int, body []byte) ([]lifecycleRule, error) {
	var document struct {
		Properties struct {
			Policy struct{ Rules []lifecycleRule }
		}
		Error struct{ Code string }
	}
	isJSON := json.Unmarshal(body, &document) == nil
	rules, code := document.Properties.Policy.Rules, document.Error.Code
	kind, hint := objstore.ErrUnavailable, "the management API returned no policy: check resource= in the store's URL, or try again"
	switch {
	case status == http.StatusOK && isJSON && rules != nil:
		return rules, nil
	case status == http.StatusNotFound && code == "ManagementPolicyNotFound":
		return nil, nil
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		kind, hint = objstore.ErrDenied, "allow Microsoft.Storage/storageAccounts/managementPolicies/read, and check resource= in the store's URL"
	}
	return nil, failure(opSettings, policyName, kind, &s3wire.Answer{Status: status, Code: code, Hint: hint})
}
