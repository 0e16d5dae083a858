//go:build unix

package cluster

import (
	"time"
)

// databaseOutage makes PostgreSQL unavailable to every server until end is called.
type databaseOutage func(*gameDay) (end func())

// lasting returns the event of an outage.
func lasting(d time.Duration, begin databaseOutage) func(*gameDay, *host) {
	return func(g *gameDay, _ *host) {
		g.outage(func() {
			defer begin(g)()
			g.sleep(g.scaled(d))
		})
	}
}

func (g *gameDay) cutDatabase() (end func()) {
	return g.cutEveryHost(func(h *host) []*Gate { return h.catalog })
}

func (g *gameDay) stopDatabase() (end func()) {
	g.must(g.site.primary.Stop())
	return func() { g.ours.restartDatabase(g.site.primary) }
}

func (g *gameDay) freezeDatabase() (end func()) { return g.suspendPostgres() }

func (g *gameDay) killStandby() (end func()) {
	g.must(g.site.standby.Kill())
	return func() { g.ours.restartDatabase(g.site.standby) }
}

// exhaustConnections also resets the open connections, which the limit would leave alone.
func (g *gameDay) exhaustConnections() (end func()) {
	g.must(g.site.primary.LimitConnections(g.ctx, managedRole, 0))
	for _, h := range g.hosts {
		for _, link := range h.catalog {
			link.Refuse()
			link.Open()
		}
	}
	return func() { g.must(g.site.primary.LimitConnections(g.ctx, managedRole, -1)) }
}

// killPrimary ends with a failover.
func (g *gameDay) killPrimary() (end func()) {
	g.must(g.site.primary.Kill())
	return func() {
		g.ours.failOver(0)
		g.ours.newStandby()
	}
}
