package cli

import (
	"net"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
)

// peerSilence is how long a connection to another writer may drop packets before it is closed.
const peerSilence = 20 * time.Second

const peerDialTime = 2 * time.Second

func peerDialer() *net.Dialer {
	return &net.Dialer{
		Timeout: peerDialTime, Control: limitUnacked,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: peerSilence / 4, Interval: peerSilence / 4, Count: 3},
	}
}

// peerTransport connects to other writers.
func peerTransport(c caller) http.RoundTripper {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DialContext = peerDialer().DialContext
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: peerSilence / 2, PingTimeout: peerSilence / 2}
	t.MaxIdleConns, t.MaxIdleConnsPerHost, t.DisableCompression = 0, httpapi.MaxRequests, true
	return c.transport(t)
}

// greetingTransport reuses connections only within a burst. When the network drops open connections,
// it therefore has none left by the time that the hops are found silent and their clients reconnect.
func greetingTransport(c *caller) http.RoundTripper {
	return c.transport(&http.Transport{
		DialContext: peerDialer().DialContext, TLSHandshakeTimeout: peerSilence,
		IdleConnTimeout: time.Second, MaxIdleConnsPerHost: httpapi.MaxRequests,
	})
}

// newRemote forwards with the caller's authority. Only OTLP uses the writer's token. Other requests
// use its client certificate only if callers had to present one too.
func (s *service) newRemote() (*httpapi.Remote, error) {
	own, err := s.flags.otlp.caller.open()
	if err != nil {
		return nil, err
	}
	return &httpapi.Remote{
		Transport: relayTransport(*own, &s.flags.listen), Own: httpapi.Identity{Transport: peerTransport(*own), Token: own.token},
		EffectiveAck: s.effectiveAck, Deployment: s.tier.Deployment,
	}, nil
}

// relayTransport presents a server's client certificate only if its callers had to present one too.
func relayTransport(own caller, listen *listenFlags) http.RoundTripper {
	if own.tls = own.tls.Clone(); own.tls != nil && listen.access.tls.ClientCA == "" {
		own.tls.Certificates, own.tls.GetClientCertificate = nil, nil
	}
	return peerTransport(own)
}
