package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
)

// unknownParameter matches checkQuery's error in every release.
var unknownParameter = regexp.MustCompile(`no such parameter "(\w+)"`)

// refusedParameter returns the parameter that a problem calls unknown, or "".
func (p *problem) refusedParameter() string {
	if m := unknownParameter.FindStringSubmatch(p.Detail); m != nil && p.Status == http.StatusBadRequest {
		return m[1]
	}
	return ""
}

// blameOldOwner rewords an owner's refusal of a parameter that this server knows, or of a token
// that it has accepted.
func (p *problem) blameOldOwner(owner string) {
	if p.Status == http.StatusUnauthorized {
		p.Detail = fmt.Sprintf("the shard's owner at %s refused the token (%s); give every writer the same token file, "+
			"and upgrade that writer if the token has limits, an expiry or the view scope", owner, p.Detail)
	}
	if name := p.refusedParameter(); name != "" {
		p.Detail = fmt.Sprintf("the shard's owner at %s is too old to support %s; nothing was changed: upgrade that writer, then retry", owner, name)
	}
}

// oldOwnerRefusal returns the error for a relayed response that refuses a valid parameter or token, or nil.
func (f *forwarding) oldOwnerRefusal(owner string, status int, body []byte) *problem {
	var p problem
	if status != http.StatusBadRequest && status != http.StatusUnauthorized || json.Unmarshal(body, &p) != nil {
		return nil
	}
	switch {
	case status == http.StatusUnauthorized && p.Status == status && f.server.Guard != nil:
		f.w.Header().Set("WWW-Authenticate", `Bearer realm="strandline", error="invalid_token"`)
	case !slices.Contains(f.route.query, p.refusedParameter()):
		return nil
	}
	p.blameOldOwner(owner)
	return &p
}
