package client

import (
	"net/netip"
	"net/url"
	"strings"
)

// compressFrom returns the size of the smallest body to compress. Within one machine, compression
// only costs time, unless it gets a body past a proxy's limit.
func (c *Client) compressFrom() int {
	if c.loopbackDefaults.Load() {
		return proxyBodyBytes + 1
	}
	return c.cfg.CompressFrom
}

// noteServer turns compression on once the client knows of a server on another machine.
func (c *Client) noteServer(base string) {
	if c.loopbackDefaults.Load() && !isLoopback(base) {
		c.loopbackDefaults.Store(false)
	}
}

func isLoopback(base string) bool {
	u, err := url.Parse(base)
	if err != nil {
		return false
	}
	if address, err := netip.ParseAddr(u.Hostname()); err == nil {
		return address.IsLoopback()
	}
	return strings.EqualFold(u.Hostname(), "localhost")
}
