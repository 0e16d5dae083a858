package relay

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// maxRefusalBytes limits how much of an owner's error is reported.
const maxRefusalBytes = 512

var (
	// errNotOwner is expected while a shard moves.
	errNotOwner   = errors.New("the writer does not own the shard in this epoch; check that each --advertise reaches only its own writer")
	errOldOwner   = errors.New("the owner does not accept relayed connections; upgrade it, and start it with --kafka")
	errRefused    = errors.New("the connection was refused")
	errPlainOwner = errors.New("this writer uses TLS, but the owner does not; set --tls-cert on every writer")
)

// openHop returns a connection that the owner has accepted. ctx only limits opening it.
func (r *Router) openHop(ctx context.Context, g greeting) (net.Conn, Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.Owner+upgradePath, http.NoBody)
	if err != nil {
		return nil, Peer{}, err
	}
	conn, err := r.dialOwner(ctx, req.URL)
	if err != nil {
		return nil, Peer{}, err
	}
	ticket := r.tickets.issue(&g)
	defer r.tickets.take(ticket)
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {upgradeProtocol}, entryHeader: {r.opts.Address}, ticketHeader: {ticket}}
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	answer, err := requestUpgrade(conn, req)
	if !keep() {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, Peer{}, err
	}
	return conn, Peer{Address: g.Owner, Zone: answer.Get(zoneHeader), Pointers: answer.Get(pointersHeader) == "true"}, nil
}

// dialOwner bypasses http.Transport, which would hide the socket's deadlines, half-close and writev.
func (r *Router) dialOwner(ctx context.Context, owner *url.URL) (net.Conn, error) {
	host := owner.Hostname()
	if owner.Scheme != "https" {
		if err := r.checkPlain(host); err != nil {
			return nil, fmt.Errorf("%w: %w", errRefused, err)
		}
		return r.opts.Dial(ctx, "tcp", net.JoinHostPort(host, cmp.Or(owner.Port(), "80")))
	}
	conn, err := r.opts.Dial(ctx, "tcp", net.JoinHostPort(host, cmp.Or(owner.Port(), "443")))
	if err != nil {
		return nil, err
	}
	config := cmp.Or(r.opts.TLS.Clone(), new(tls.Config))
	config.ServerName = host
	config.NextProtos = []string{"http/1.1"}
	return tls.Client(conn, config), nil
}

func (r *Router) checkPlain(host string) error {
	if r.opts.Secure {
		return errPlainOwner
	}
	if r.opts.CheckPlain == nil {
		return nil
	}
	return r.opts.CheckPlain(host)
}

func requestUpgrade(conn net.Conn, req *http.Request) (http.Header, error) {
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	// The buffer takes nothing beyond the answer, because the owner then waits for the client's chain.
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxGreetingBytes)), req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusSwitchingProtocols:
		return resp.Header, nil
	case http.StatusMisdirectedRequest:
		return nil, errNotOwner
	case http.StatusNotFound, http.StatusNotImplemented:
		return nil, errOldOwner
	}
	if resp.Header.Get(unknownEntryHeader) != "" {
		return nil, fmt.Errorf("%w: %w", errRefused, errNotWriter)
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalBytes)) // the status is enough
	return nil, fmt.Errorf("%w with status %d: %q", errRefused, resp.StatusCode, strings.TrimSpace(string(reason)))
}
