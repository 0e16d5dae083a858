package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"

	sdk "github.com/strandline/strandline/client"
)

// NoRetry is a transport whose client returns a 503 as an error instead of retrying it without limit.
// It is for reads of a fixed snapshot, where an object that was deleted never returns.
type NoRetry struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t NoRetry) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
		return resp, err
	}
	var p problem
	decodeErr := json.NewDecoder(resp.Body).Decode(&p)
	refusal := &sdk.Problem{Status: resp.StatusCode, Code: p.Code, Title: p.Title, Detail: p.Detail}
	return nil, sdk.NotSent(errors.Join(refusal, decodeErr, resp.Body.Close()))
}
