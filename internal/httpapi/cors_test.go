package httpapi

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCheckOrigin(t *testing.T) {
	t.Parallel()
	for _, origin := range []string{"https://app.example.com", "http://localhost:3000", "http://[::1]:443"} {
		if err := CheckOrigin(origin); err != nil {
			t.Errorf("%s: %v", origin, err)
		}
	}
	for _, origin := range []string{"", "*", "null", "https://*.example.com", "example.com", "https://a/", "https://a:443", "http://a:", "https://A", "https://u@a", "file://", "https://a?"} {
		if CheckOrigin(origin) == nil {
			t.Errorf("%q was accepted", origin)
		}
	}
}

func TestCrossOriginRequests(t *testing.T) {
	t.Parallel()
	const named = "https://app.example.org"
	s := newSite(t, 1)
	s.append("s", "x")
	deps := s.served.Deps
	deps.Origins = []string{named}
	h := Handler(deps)
	for _, c := range []struct {
		method, origin, header, value string
		want                          int
	}{
		{"OPTIONS", named, "Access-Control-Request-Method", "POST", 204},
		{"GET", named, "", "", 200},
		{"POST", named, "", "", 200},
		{"POST", named, "Authorization", "Bearer token", 200},
		{"POST", named, "Authorization", "Basic dTpw", 403},
		{"POST", named, "Cookie", "proxy=1", 403},
		{"POST", named, "", "client certificate", 403},
		{"OPTIONS", named + ".example.net", "Access-Control-Request-Method", "POST", 405},
		{"GET", "null", "", "", 200},
		{"POST", "null", "", "", 403},
		{"POST", "http://app.example.org", "Authorization", "Bearer token", 403},
	} {
		r, w := httptest.NewRequest(c.method, "/v1/streams/s/rows", strings.NewReader("x")), httptest.NewRecorder()
		r.Header = http.Header{"Origin": {c.origin}, "Sec-Fetch-Site": {"cross-site"}, c.header: {c.value}}
		if c.value == "client certificate" {
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
		}
		h.ServeHTTP(w, r)
		got := w.Header()
		if allowed := got.Get("Access-Control-Allow-Origin"); w.Code != c.want || (allowed != "") != (c.origin == named) ||
			got.Get("Access-Control-Allow-Credentials") != "" || got.Get("Vary") != "Origin" {
			t.Errorf("%+v: status %d with %v", c, w.Code, got)
		}
	}
	if n := s.storedRows(); n != 3 {
		t.Errorf("%d rows are stored, want 3", n)
	}
}
