//go:build unix

package cluster

import (
	"maps"
	"net"
)

// packetLoss is the set of a Gate's sockets that receive nothing. Unlike with Silence and Blackhole,
// the kernel acknowledges nothing either, so the peers' TCP timeouts and keepalives take effect.
type packetLoss struct {
	used  bool
	cuts  int                       // overlapping cuts of all connections, including new ones
	stale map[*net.TCPConn]struct{} // further connections
}

func (l *packetLoss) apply(c *net.TCPConn) {
	if !l.used {
		return
	}
	_, stale := l.stale[c]
	drop := stale || l.cuts > 0
	// These fail only on a closed connection. The Gate's own keepalives would be a sign of life.
	_ = dropPackets(c, drop)
	_ = c.SetKeepAlive(!drop)
}

// Cut drops all packets until Reconnect has been called equally often.
func (g *Gate) Cut() error { return g.changeLoss(func() { g.loss.cuts++ }) }

// Reconnect ends one Cut. Connections that neither peer has closed continue.
func (g *Gate) Reconnect() error { return g.changeLoss(func() { g.loss.cuts-- }) }

// CutOpen drops the packets of the connections that are open now, until ReconnectOpen.
func (g *Gate) CutOpen() error { return g.changeLoss(func() { g.loss.stale = maps.Clone(g.conns) }) }

// ReconnectOpen ends CutOpen.
func (g *Gate) ReconnectOpen() error { return g.changeLoss(func() { g.loss.stale = nil }) }

func (g *Gate) changeLoss(change func()) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.loss.used = true
	change()
	for c := range g.conns {
		g.loss.apply(c)
	}
	return dropPackets(g.listener.(*net.TCPListener), g.loss.cuts > 0)
}
