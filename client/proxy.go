package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// A name is one escaped segment of a path. A proxy that decodes it can turn the path into that of
// another resource: stream "a/cursors/c" into a cursor, or "a/../b" into stream "b".
//
// Servers compare the path with pathHeader. Older ones ignore it, so before it sends a name that
// could be misread, the client also tests what the way to the server does to a harmless path.

const (
	pathHeader  = "Strandline-Path"
	pathChanged = "path-changed"
	// pathCheckLife is how long a successful test is trusted.
	pathCheckLife = time.Minute
	proxyAdvice   = `configure the proxy to pass the path without decoding %2F and %2E; see "Behind a load balancer" in docs/guides/writers.md`
)

// The paths of the test. A GET returns 405 if they arrive intact, and matches no route otherwise.
const (
	slashProbe = "/v1/streams/a%2Fb"
	dotsProbe  = "/v1/streams/%2E%2E"
)

// routeWords are the segments that follow a name in the routes of older servers.
var routeWords = []string{"rows", "trim", "cursors", "pull", "ack"}

// pathRisk reports whether decoding would change a path's segments, and returns the tests to make
// if it might then match another route.
func pathRisk(path string) (fragile bool, probes []string) {
	if !strings.Contains(path, "%") {
		return false, nil
	}
	for part := range strings.SplitSeq(path, "/") {
		pieces := strings.Split(part, "%2F")
		for i, piece := range pieces {
			switch dots := piece == "%2E" || piece == "%2E%2E"; {
			case len(pieces) == 1 && dots:
				probes = append(probes, dotsProbe)
			case len(pieces) > 1 && (dots || piece == "" || i > 0 && slices.Contains(routeWords, piece)):
				probes = append(probes, slashProbe)
			}
		}
	}
	// Some proxies take a backslash for a slash, or decode twice.
	return probes != nil || strings.Contains(path, "%2F") || strings.Contains(path, "%5C") || strings.Contains(path, "%25"), probes
}

// checkedPaths has the time of each successful test, by its URL.
type checkedPaths struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (c *checkedPaths) fresh(target string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.at[target]) < pathCheckLife
}

func (c *checkedPaths) add(target string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at == nil || len(c.at) >= maxOwners {
		c.at = map[string]time.Time{}
	}
	c.at[target] = time.Now()
}

// checkPath returns nil if a path can be sent to a server. With an error, it was not sent.
func (c *Client) checkPath(ctx context.Context, path, base string) error {
	_, probes := pathRisk(path)
	for _, probe := range probes {
		if err := c.testPath(ctx, probe, base); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) testPath(ctx context.Context, probe, base string) error {
	if c.checkedPaths.fresh(base + probe) {
		return nil
	}
	a, err := c.exchange(ctx, &call{method: http.MethodGet, path: probe, repeat: true}, base)
	if lost, ok := errors.AsType[*lostError](err); ok {
		return &lostError{err: lost.err}
	} else if err != nil {
		return err
	}
	switch p := problemOf(base, a.status, a.header, a.body); {
	case a.status == http.StatusMethodNotAllowed, a.status == http.StatusOK: // no route gives 200 for the decoded path
		c.checkedPaths.add(base + probe)
		return nil
	case a.status >= http.StatusInternalServerError, a.status == http.StatusTooManyRequests:
		return &lostError{err: p}
	case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
		return p
	}
	return &Problem{
		Status: http.StatusBadRequest, Code: pathChanged, Title: "path changed", Server: base,
		Detail: fmt.Sprintf("the request was not sent, because it could reach another stream or cursor: a proxy at %s changes escaped names, or the server there serves no streams; %s", base, proxyAdvice),
	}
}

// blameProxy adds the likely cause to an older server's 404.
func blameProxy(p *Problem, path string) {
	if fragile, _ := pathRisk(path); fragile && p.Code == "no-such-route" {
		p.Detail += "; if a proxy is in between, " + proxyAdvice
	}
}
