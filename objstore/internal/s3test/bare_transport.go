//go:build unix

package s3test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"
)

// bareTransport is the transport of the clients that bypass our drivers. It uses one connection per
// request and always reports the server's response if there is one.
//
// A server may refuse a request from its headers and close the connection while the body is still
// being sent. net/http then reports the response or the failed write, whichever it notices first.
func bareTransport() *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return responseFirstConn{conn}, nil
		},
	}
}

// responseFirstConn discards writes after the server has closed the connection. Read then returns
// the response, or fails if the server sent none.
type responseFirstConn struct{ net.Conn }

func (c responseFirstConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return len(p), nil
	}
	return n, err
}
