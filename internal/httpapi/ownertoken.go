package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// explainRefusedToken rewords an owner's refusal of a token that this server has accepted.
func (p *problem) explainRefusedToken(owner string) {
	if p.Status == http.StatusUnauthorized {
		p.Detail = fmt.Sprintf("the shard's owner at %s refused the token (%s); give every writer the same token file", owner, p.Detail)
	}
}

// tokenRefusal returns the error for a relayed response that refuses a valid token, or nil.
func (f *forwarding) tokenRefusal(owner string, status int, body []byte) *problem {
	if status != http.StatusUnauthorized || f.server.Guard == nil {
		return nil
	}
	var p problem
	if json.Unmarshal(body, &p) != nil || p.Status != status {
		return nil
	}
	f.w.Header().Set("WWW-Authenticate", `Bearer realm="strandline", error="invalid_token"`)
	p.explainRefusedToken(owner)
	return &p
}
