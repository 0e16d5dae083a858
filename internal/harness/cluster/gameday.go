//go:build unix

package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
)

// setup is a deployment on which the game day runs.
type setup string

const (
	setupMirrored setup = "mirrored" // the default configuration
	setupPlain    setup = "plain"    // the same after mirror disable
	setupKafka    setup = "kafka"
	setupDirect   setup = "direct" // mirrored, with links between the writers that can fail
	setupEntry    setup = "entry"  // the same, and the application knows only an entryService
)

func (s setup) hasPeerLinks() bool { return s == setupDirect || s == setupEntry }

func (s setup) supports(e gameEvent) bool {
	if s == setupKafka {
		return e.has(onKafka)
	}
	return s.hasPeerLinks() || !e.has(usesPeerLinks)
}

func (s setup) scenario() scenario {
	if s == setupKafka {
		return scenario{Servers: Servers{FileBucket: true}}
	}
	return scenario{
		Servers: Servers{Postgres: true, Managed: true}, shards: gameShards,
		auto: true, kafka: true, minimum: true, mirrored: s != setupPlain,
	}
}

// platform is what differs between Strandline and Apache Kafka in every round.
type platform interface {
	// balanced reports whether every running broker serves its share.
	balanced() bool
	// victim picks a broker that serves partitions.
	victim() *host
	// stop shuts a broker down gracefully.
	stop(*host)
	// inspect adds what the servers report about a round, and records the findings.
	inspect(*outcome)
}

// gameDay plays events on three brokers under an application. Unlike other runs, it uses default
// settings and continues after a finding.
type gameDay struct {
	*run
	setup   setup
	soaking bool
	scale   float64       // of the long outages
	tick    time.Duration // between two records of a partition

	java     apachekafka.Java
	app      *application
	platform platform
	ours     *strandlinePlatform // nil on Apache Kafka
	theirs   *apachePlatform     // nil on Strandline
	service  *entryService       // nil unless the setup is entry
	brokers  []*host
	hosts    []*host // the brokers and all other servers, running or not

	outages    periods  // when no service is possible
	round      *outcome // the current or last one
	lastReread time.Time

	afterOutage func() // may be nil
}

// play is an event in a round.
type play struct {
	gameEvent
	victim *host
	delay  time.Duration
}

// outcome is the result of a round: some events, and the recovery from them.
type outcome struct {
	experience
	plays                         []play
	period                        window
	writable                      time.Duration // after a crash; zero if not measured
	recovered                     bool
	balancedBefore, balancedAfter bool
	moves, failovers              int
	serverLog                     []string
	faults                        []string // a few words for each kind of finding
}

func (g *gameDay) open() {
	var err error
	g.java, err = apachekafka.Compile(g.site.dir, "testdata/GameDay.java")
	g.must(err)
	if g.setup == setupKafka {
		g.startApache()
	} else {
		g.startStrandline()
	}
	g.startApplication()
	if !g.app.flows(2 * patience) {
		g.must(fmt.Errorf("the application makes no progress; see %s", g.site.Dir("logs")))
	}
	g.round = &outcome{}
	g.playRound() // keeps the start out of the first event's pauses
}

// playRound runs events concurrently, and waits for the recovery.
func (g *gameDay) playRound(plays ...play) *outcome {
	o := &outcome{plays: plays, period: window{from: time.Now()}, balancedBefore: g.round.balancedAfter}
	g.round = o
	if g.ours != nil {
		g.app.allowGaps(o.jointFailures())
	}
	var playing sync.WaitGroup
	for _, p := range plays {
		playing.Go(func() { g.playEvent(p) })
	}
	playing.Wait()
	g.awaitBalance()
	if o.recovered = g.app.flows(patience); !o.recovered {
		g.fault("no recovery", "the application has not recovered after %v", patience)
	}
	if g.ours != nil {
		g.ours.settlePromotions(o)
		g.ours.awaitHealth()
		o.balancedAfter = g.ours.awaitLastMove()
	}
	o.experience, o.period.to = g.app.endRound(), time.Now()
	if o.wrongRecords > 0 {
		g.fault("wrong records", "%d records were wrong", o.wrongRecords)
	}
	g.platform.inspect(o)
	return o
}

func (g *gameDay) playEvent(p play) {
	g.sleep(p.delay)
	name := p.name
	if p.has(hitsOne) {
		name += " of " + p.victim.name
	}
	if p.has(hitsOne) && !p.has(movesNothing) {
		defer p.victim.impaired.begin()()
	}
	g.event("%s begins", name)
	p.inject(g, p.victim)
	g.event("%s ends", name)
	g.add("event: "+p.name, 1)
}

// fault records a finding of the current round.
func (g *gameDay) fault(kind, format string, args ...any) {
	g.complain("%s: %s", kind, fmt.Sprintf(format, args...))
	if !slices.Contains(g.round.faults, kind) {
		g.round.faults = append(g.round.faults, kind)
	}
}

// awaitBalance may time out without a finding, because a writer that keeps failing must wait for shards.
func (g *gameDay) awaitBalance() {
	if !g.within(45*time.Second, time.Second, g.platform.balanced) {
		g.event("  the brokers are not balanced yet")
	}
}

// within waits for a condition, and reports whether it held in time.
func (r *run) within(limit, interval time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); !holds(); r.sleep(interval) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// outage marks the time that f takes as one in which no service can be expected, except for appends if only the database fails.
func (g *gameDay) outage(f func()) {
	defer g.outages.begin()()
	began := time.Now()
	f()
	g.event("  an outage of %.1f s ends", time.Since(began).Seconds())
	if g.afterOutage != nil {
		g.afterOutage()
	}
}

func (g *gameDay) scaled(d time.Duration) time.Duration { return time.Duration(float64(d) * g.scale) }

func (g *gameDay) runningHosts() []*host {
	return slices.DeleteFunc(slices.Clone(g.hosts), func(h *host) bool { return h.process() == nil })
}

func (e experience) longestPause(s stage) (longest time.Duration) {
	for _, p := range e.pauses {
		if p.stage == s {
			longest = max(longest, p.length())
		}
	}
	return longest
}

func (e experience) errorsText() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(e.fatal)) {
		parts = append(parts, fmt.Sprintf("%d fatal `%s`", e.fatal[name], name))
	}
	for _, name := range slices.Sorted(maps.Keys(e.errors)) {
		parts = append(parts, fmt.Sprintf("%d `%s`", e.errors[name], name))
	}
	return cmp.Or(strings.Join(parts, ", "), "None")
}

func (o *outcome) mayMoveShards() bool {
	return slices.ContainsFunc(o.plays, func(p play) bool { return !p.has(movesNothing) })
}

// jointFailures counts the database failovers in a round that may also replace a writer. Unless failovers
// are declared lossless, each may skip offsets and fence transactional producers.
func (o *outcome) jointFailures() int {
	if !o.mayMoveShards() {
		return 0
	}
	return o.promotions()
}

func (o *outcome) promotions() (n int) {
	for _, p := range o.plays {
		if p.has(promotes) {
			n++
		}
	}
	return n
}

// rereadIfDue reads the topics again often enough to check records before they expire.
func (g *gameDay) rereadIfDue() {
	if time.Since(g.lastReread) > gameRetention/2 {
		g.lastReread = time.Now()
		g.app.reread()
	}
}
