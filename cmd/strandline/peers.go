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

// newRemote forwards with the caller's authority. Only OTLP uses the writer's token. Other requests
// use its client certificate only if callers had to present one too.
func (s *service) newRemote() (*httpapi.Remote, error) {
	own, err := s.flags.otlp.caller.open()
	if err != nil {
		return nil, err
	}
	relay := *own
	if relay.tls = relay.tls.Clone(); relay.tls != nil && s.flags.listen.access.tls.ClientCA == "" {
		relay.tls.Certificates, relay.tls.GetClientCertificate = nil, nil
	}
	return &httpapi.Remote{Transport: peerTransport(relay), Own: httpapi.Identity{Transport: peerTransport(*own), Token: own.token}}, nil
}
