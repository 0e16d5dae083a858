package kafka

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/relay"
)

var errAbandoned = &closeError{closedSlow, errors.New("the connection waited so long for its shard's owner that the client may have replaced it; check the load of both writers")}

// ServeEntry is ServeExternal for one port of an entry. It needs Options.Relay.
func (s *Server) ServeEntry(ctx context.Context, l net.Listener, drain time.Duration, view relay.View) error {
	return s.accept(ctx, s.closeWhileIsolated(l), drain, func(c *conn) { c.serveEntry(&view) })
}

func (c *conn) serveEntry(view *relay.View) {
	c.entry = view
	if view.Shard == relay.Bootstrap {
		c.serveDirect()
		return
	}
	router := c.server.opts.Relay
	client, _ := netip.ParseAddrPort(c.remote) // the owner refuses an invalid one
	path := router.Route(c.reading, *view, client)
	defer path.Close()
	if relay.Abandoned(c.socket, c.age.Accepted()) {
		c.closeNow(errAbandoned)
		return
	}
	if !path.Local() {
		c.closeAfterResponses(c.carry(path))
		return
	}
	defer c.closeWith(path)()
	c.useLink(router.Links().Local(c.socket))
	c.serveDirect()
}

// carry leaves SASL and the limits on requests to the owner, which closes the hop to enforce them.
func (c *conn) carry(path *relay.Path) error {
	chain, err := c.handshake(c.socket)
	if err != nil {
		return err
	}
	c.anonymous.Stop()
	return path.Carry(c.open, c.reading, c.stream, chain)
}

// serveRelayed serves a client of another writer's entry.
func (c *conn) serveRelayed() {
	in := c.socket.(*relay.Inbound)
	if c.server.stack.Broker.Options().Serving.Err() != nil {
		return // without an answer, the entry keeps its client
	}
	link, chain, err := in.Answer(c.reading)
	if err != nil {
		return // it was a probe, or the entry reports the client's failed handshake
	}
	c.entry = new(in.View())
	c.useLink(link)
	path := in.Path()
	defer path.Close()
	defer c.closeWith(path)()
	if chain, err = c.verifyRelayed(chain); err != nil {
		c.closeAfterResponses(err)
		return
	}
	c.serveRequests(&c.pipeline, chain)
}

func (c *conn) verifyRelayed(chain []*x509.Certificate) ([]*x509.Certificate, error) {
	chain, err := relay.VerifyChain(c.server.opts.TLS, chain)
	if err != nil {
		c.server.stats.countFailedLogin(login.Certificate, err)
		return nil, &closeError{closedAuth, fmt.Errorf("verify a relayed client: %w; give every writer the same --tls-client-ca and --kafka-client-ca", err)}
	}
	return chain, nil
}

// closeWith makes the client reconnect after a move, of which its metadata shows nothing.
func (c *conn) closeWith(path *relay.Path) (stop func() bool) {
	c.rehoming.due = path.ShouldRehome
	return context.AfterFunc(path.Valid(), func() { c.closeAfterResponses(nil) })
}

// useLink must precede the first read or write.
func (c *conn) useLink(link *relay.Link) {
	c.link, c.socket, c.stream, c.pipeline.Conn = link, link, link, link
	context.AfterFunc(c.open, func() { _ = link.Close() })
}
