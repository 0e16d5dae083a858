//go:build unix

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// trait is a set of an event's properties.
type trait uint

const (
	onKafka       trait = 1 << iota // it also runs on Apache Kafka
	hitsOne                         // it has a victim
	endsVictim                      // it ends the victim's process
	endsAll                         // it ends every broker that is not spared
	usesDatabase                    // it needs PostgreSQL's servers for itself
	movesNothing                    // no shard may move
	fixedTarget                     // its target includes the outage
	usesPeerLinks                   // it breaks the links between writers
	promotes                        // it replaces PostgreSQL's primary

	killsOne     = hitsOne | endsVictim
	databaseOnly = usesDatabase | movesNothing
)

// gameEvent is a failure or planned work. It restores what it broke before it returns.
type gameEvent struct {
	name string
	// targetSeconds is by how much a pause may exceed the event's outage.
	targetSeconds int
	traits        trait
	inject        func(g *gameDay, victim *host)
	summary       string
}

func (e gameEvent) has(t trait) bool { return e.traits&t != 0 }

func gameEvents() []gameEvent {
	return []gameEvent{
		{"calm", 3, onKafka | movesNothing, (*gameDay).calm, "Nothing"},
		{"stall", 4, onKafka | hitsOne | movesNothing, (*gameDay).stallBroker, "A broker stalls for 1 s, five times"},
		{"pg-stall", 4, databaseOnly, (*gameDay).stallDatabase, "The primary stalls for 1 s, five times"},
		{"crash", 5, onKafka | killsOne, (*gameDay).crash, "A broker is killed, and returns after the failover"},
		{"rolling", 10, onKafka | endsAll, (*gameDay).rollingRestart, "Each broker is restarted gracefully"},
		{"disk-lost", 5, onKafka | killsOne, (*gameDay).crashWithDisk, "A broker is killed, and returns with an empty disk"},
		{"scale", 5, 0, (*gameDay).scaleOutAndIn, "A fourth broker joins and leaves"},
		{"reshard", 12, 0, (*gameDay).reshardAndBack, "From 6 shards to 12, and back"},
		{"host-lost", 10, killsOne | usesDatabase, (*gameDay).loseHost, "A broker vanishes while it holds a database lock"},
		{"peers-reset", 3, usesPeerLinks | movesNothing, (*gameDay).resetPeers, "All connections between brokers are reset, five times"},
		{"peers-stale", 10, usesPeerLinks | hitsOne, (*gameDay).stalePeers, "The other brokers' open connections to a broker go silent"},
		{"cut-peers", 10, usesPeerLinks | hitsOne, (*gameDay).cutPeers, "The other brokers cannot reach a broker for 20 s"},
		{"pg-restart", 5, databaseOnly, (*gameDay).restartPrimary, "The primary restarts cleanly"},
		{"promote", 5, databaseOnly | promotes, (*gameDay).crashPrimary, "The primary crashes, and is replaced after 5 s"},
		{"promote-silent", 15, databaseOnly | promotes, (*gameDay).losePrimaryHost, "The primary's host vanishes, and is replaced after 5 s"},
		{"zone", 12, onKafka | killsOne | usesDatabase | fixedTarget | promotes, (*gameDay).loseZone, "A broker, its disk and the primary (or active controller) are lost"},
		{"standby-dies", 5, databaseOnly, lasting(30*time.Second, (*gameDay).killStandby), "The only synchronous standby is down for 30 s"},
		{"pg-stopped", 10, databaseOnly, lasting(30*time.Second, (*gameDay).stopDatabase), "The primary is stopped for 30 s"},
		{"pg-frozen", 10, databaseOnly, lasting(30*time.Second, (*gameDay).freezeDatabase), "The primary is frozen for 30 s"},
		{"pg-full", 10, databaseOnly, lasting(30*time.Second, (*gameDay).exhaustConnections), "The primary has no free connection for 30 s"},
		{"bucket-stale", 10, hitsOne, (*gameDay).staleBucket, "A broker's open connections to the bucket go silent"},
		{"cut-bucket", 15, hitsOne, (*gameDay).cutBucket, "A broker cannot reach the bucket for 45 s"},
		{"slow-catalog", 15, hitsOne, slowDatabase(700 * time.Millisecond), "A broker's round trips to the database take 0.7 s longer"},
		{"slow-catalog-all", 15, movesNothing, slowDatabase(300 * time.Millisecond), "All round trips to the database take 0.3 s longer"},
		{"slow-bucket", 15, hitsOne, slowBucket(3 * time.Second), "A broker's requests to the bucket take 3 s longer"},
		{"slow-bucket-all", 15, movesNothing, slowBucket(2 * time.Second), "All requests to the bucket take 2 s longer"},
		{"primary-isolated", 10, databaseOnly | promotes, (*gameDay).promoteAfterIsolation, "The primary loses its standby, which is promoted after 40 s"},
		{"cut-catalog", 15, hitsOne, (*gameDay).cutCatalog, "A broker cannot reach the database for 70 s"},
		{"bucket-60", 10, movesNothing, (*gameDay).bucketOutage, "The bucket is unreachable for 60 s"},
		{"freeze", 5, onKafka | hitsOne, (*gameDay).freezeBroker, "A broker is frozen for 30 s"},
		{"pg-60", 10, onKafka | databaseOnly | promotes, catalogOutage(time.Minute), "The database (or every controller) is unreachable for 60 s"},
		{"quick-restart", 15, onKafka | killsOne, (*gameDay).quickRestart, "A broker is killed, and starts 1 s later"},
		{"pg-180", 10, onKafka | databaseOnly | promotes, catalogOutage(3 * time.Minute), "The database (or every controller) is unreachable for 180 s"},
		{"power", 30, onKafka | endsAll | usesDatabase, (*gameDay).killEverything, "All servers but the bucket are killed, and start 5 s later"},
	}
}

// selectEvents returns the events in a comma-separated list, or all if it is empty.
func selectEvents(list string) (selected []gameEvent, _ error) {
	all := gameEvents()
	if list == "" {
		return all, nil
	}
	var names []string
	for _, e := range all {
		names = append(names, e.name)
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("unknown event %q; choose from %s", name, strings.Join(names, ", "))
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// awaitService keeps a failure in place until the application has got past it. If that times out, the pause shows it.
func (g *gameDay) awaitService() { g.app.flows(90 * time.Second) }

func (g *gameDay) cutLinks(links ...*Gate) (reconnect func()) {
	for _, link := range links {
		g.must(link.Cut())
	}
	return func() {
		for _, link := range links {
			g.must(link.Reconnect())
		}
	}
}

func (g *gameDay) cutEveryHost(linksOf func(*host) []*Gate) (reconnect func()) {
	var links []*Gate
	for _, h := range g.hosts {
		links = append(links, linksOf(h)...)
	}
	return g.cutLinks(links...)
}

func (g *gameDay) calm(*host) { g.sleep(g.scaled(15 * time.Second)) }

func (g *gameDay) stallBroker(h *host) { g.repeatStall(func() { g.freeze(h.process(), time.Second) }) }

func (g *gameDay) stallDatabase(*host) { g.repeatStall(func() { g.freezePostgres(time.Second) }) }

// repeatStall uses an odd interval, so that each stall meets another phase of the heartbeats.
func (g *gameDay) repeatStall(stall func()) {
	for range 5 {
		stall()
		g.sleep(1700 * time.Millisecond)
	}
}

// freezeBroker counts as an outage, because clients wait 30 s for a response wherever the partitions go.
func (g *gameDay) freezeBroker(h *host) {
	g.outage(func() { g.freeze(h.process(), g.scaled(30*time.Second)) })
}

func (g *gameDay) killUntilFailover(h *host) {
	h.kill()
	if g.ours != nil && len(g.round.plays) == 1 {
		g.round.writable = g.ours.timeUntilWritable(h)
		g.event("  every shard is writable after %.1f s", g.round.writable.Seconds())
	}
	g.awaitService()
}

func (g *gameDay) crash(h *host) {
	g.killUntilFailover(h)
	h.start()
}

func (g *gameDay) crashWithDisk(h *host) {
	g.killUntilFailover(h)
	h.startEmpty()
}

func (g *gameDay) quickRestart(h *host) {
	h.kill()
	g.sleep(time.Second)
	h.start()
}

func (g *gameDay) rollingRestart(*host) {
	for _, h := range withoutSpared(g.brokers) {
		g.platform.stop(h)
		h.start()
		g.awaitBalance()
		g.awaitService()
	}
}

func withoutSpared(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h.spared })
}

func (g *gameDay) scaleOutAndIn(*host) {
	g.ours.extraWriter.start()
	g.awaitBalance()
	g.awaitService()
	g.ours.stop(g.ours.extraWriter)
}

func (g *gameDay) reshardAndBack(*host) {
	g.ours.setShards(2 * gameShards)
	g.awaitService()
	g.ours.setShards(gameShards)
}

// loseHost cuts the links first, so that PostgreSQL keeps the dead writer's sessions and their locks.
func (g *gameDay) loseHost(h *host) {
	var reconnect func()
	links := slices.Clone(h.catalog)
	if h.peers != nil {
		links = append(links, h.peers)
	}
	vanish := func() {
		reconnect = g.cutLinks(links...)
		h.vanished.Store(true)
		h.kill()
	}
	if err := g.ours.whenLocking(h, vanish); reconnect == nil {
		if len(g.round.plays) == 1 && shardsServed(h) > 0 {
			g.fault("no lock was held", "%s was not caught in a transaction: %v", h.name, err)
		}
		g.event("  %s holds no lock", h.name)
		vanish()
	}
	g.awaitService()
	reconnect()
	h.vanished.Store(false)
	h.startEmpty()
}

func (g *gameDay) restartPrimary(*host) {
	g.outage(func() { g.ours.restartDatabase(g.site.primary) })
}

func (g *gameDay) crashPrimary(*host) {
	g.outage(func() { g.ours.failOver(promotionDelay) })
	g.awaitService()
	g.ours.newStandby()
}

func (g *gameDay) losePrimaryHost(*host) {
	defer g.cutEveryHost(func(h *host) []*Gate { return []*Gate{h.catalog[g.ours.primaryLink]} })()
	g.crashPrimary(nil)
}

func (g *gameDay) loseZone(h *host) {
	if g.theirs != nil {
		g.crashWithDisk(g.brokers[g.theirs.controller()])
		return
	}
	h.kill()
	g.crashPrimary(nil)
	h.startEmpty()
}

// promoteAfterIsolation loses the commits that were waiting for the standby.
func (g *gameDay) promoteAfterIsolation(*host) {
	g.outage(func() {
		g.must(g.site.standby.Kill())
		g.sleep(g.scaled(40 * time.Second))
		g.must(g.site.primary.Kill())
		g.insist("the standby has restarted", g.site.standby.Restart)
		g.ours.failOver(0)
	})
	g.ours.newStandby()
}

// catalogOutage is the slow failover of a managed database.
func catalogOutage(d time.Duration) func(*gameDay, *host) {
	return func(g *gameDay, _ *host) {
		g.outage(func() {
			defer g.cutDatabase()()
			end := time.Now().Add(g.scaled(d))
			if g.ours != nil {
				g.ours.failOver(0)
				g.ours.newStandby()
			}
			g.sleep(time.Until(end))
		})
	}
}

// killEverything is a power cut, except that the page cache survives.
func (g *gameDay) killEverything(*host) {
	hosts := withoutSpared(g.brokers)
	if g.ours != nil && !g.ours.auditor.spared {
		hosts = append(hosts, g.ours.auditor)
	}
	g.outage(func() {
		for _, h := range hosts {
			defer h.impaired.begin()()
			h.kill()
		}
		if g.ours != nil {
			g.must(errors.Join(g.site.primary.Kill(), g.site.standby.Kill()))
		}
		g.sleep(5 * time.Second)
		if g.ours != nil {
			g.ours.restartDatabase(g.site.primary, g.site.standby)
		}
		for _, h := range hosts {
			h.start()
		}
	})
}

// bucketOutage must not interrupt a mirrored deployment, unless another event moves a shard, which needs the bucket.
func (g *gameDay) bucketOutage(*host) {
	cut := func() {
		defer g.cutEveryHost(func(h *host) []*Gate { return []*Gate{h.bucket} })()
		g.sleep(g.scaled(time.Minute))
	}
	if g.mirrored && !g.round.mayMoveShards() {
		cut()
		return
	}
	g.outage(cut)
}

func (g *gameDay) staleBucket(h *host) {
	g.must(h.bucket.CutOpen())
	g.sleep(g.scaled(12 * time.Second)) // a mirrored shard uploads only every 10 s
	g.awaitService()
	g.must(h.bucket.ReconnectOpen())
}

func (g *gameDay) cutBucket(h *host) {
	defer g.cutLinks(h.bucket)()
	g.sleep(g.scaled(45 * time.Second))
}

func (g *gameDay) cutCatalog(h *host) {
	defer g.cutLinks(h.catalog...)()
	g.sleep(g.scaled(70 * time.Second))
}
