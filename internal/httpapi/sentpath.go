package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// pathHeader repeats the path as the client sent it, from /v1 on. A proxy that decodes %2F or
// %2E in a name can turn the path into that of another resource, but leaves headers alone.
const pathHeader = "Strandline-Path"

const proxyAdvice = `configure the proxy to pass the path without decoding %2F and %2E; see "Behind a load balancer" in docs/guides/writers.md`

var errPathChanged = errors.New("a proxy changed the request's path")

// asSent refuses a request whose path is not the one that its client sent.
func asSent(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent := headerValue(r.Header, pathHeader)
		if sent == "" {
			next.ServeHTTP(w, r)
			return
		}
		if got := r.URL.EscapedPath(); sent != got && !samePath(sent, got) {
			writeProblem(w, problemOf(fmt.Errorf("%w from %.300q to %.300q, so nothing was done; %s", errPathChanged, sent, got, proxyAdvice)))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// samePath compares two escaped paths segment by segment, as the router reads them.
func samePath(a, b string) bool {
	return slices.EqualFunc(strings.Split(a, "/"), strings.Split(b, "/"), func(x, y string) bool {
		x, errX := url.PathUnescape(x)
		y, errY := url.PathUnescape(y)
		return errX == nil && errY == nil && x == y
	})
}
