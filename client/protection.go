package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

const protectedPath = retentionPath + "/protected"

// ProtectedPrefixes lists the prefixes with deletion protection, in order.
func (c *Client) ProtectedPrefixes(ctx context.Context) (prefixes []string, err error) {
	err = c.get(ctx, "list protected prefixes", protectedPath, nil, &prefixes)
	return prefixes, err
}

// SetProtection turns deletion protection on or off for the streams and topics with a name prefix.
// While it is on, their trims and deletes fail with ErrProtected, but retention still applies.
// Turning it off fails with ErrNoRule unless exactly this prefix is protected.
func (c *Client) SetProtection(ctx context.Context, prefix string, on bool) error {
	verb, method := "protect", http.MethodPut
	if !on {
		verb, method = "unprotect", http.MethodDelete
	}
	_, err := c.do(ctx, &call{
		op: verb + " prefix " + strconv.Quote(prefix), method: method, path: protectedPath,
		query: url.Values{"prefix": {prefix}}, place: anywhere, repeat: on,
	})
	return err
}
