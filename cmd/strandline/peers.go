package main

import (
	"net"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
)

// peerTransport connects to other writers.
func peerTransport(c caller) http.RoundTripper {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DialContext = (&net.Dialer{Timeout: 2 * time.Second}).DialContext
	t.MaxIdleConns, t.MaxIdleConnsPerHost, t.DisableCompression = 0, httpapi.MaxRequests, true
	return c.transport(t)
}

// newPeers forwards with the caller's authority. The writer's token is never used, and its client
// certificate only if callers had to present one too.
func (s *service) newPeers(me caller) *httpapi.Peers {
	if me.tls = me.tls.Clone(); me.tls != nil && s.flags.listen.access.tls.ClientCA == "" {
		me.tls.Certificates, me.tls.GetClientCertificate = nil, nil
	}
	return httpapi.NewPeers(s.tier.Catalog, peerTransport(me))
}
