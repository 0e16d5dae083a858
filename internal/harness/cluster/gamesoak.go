//go:build unix

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

const (
	// longPause is by how much a pause must outlast its outages to be traced.
	longPause = 15 * time.Second
	// longestRound is the time that a soak leaves for its last round.
	longestRound = 4 * time.Minute

	longPauses = "rounds with a long pause"
)

// dealer draws rounds of events that can overlap. Every event is drawn once before any is repeated.
type dealer struct {
	rng          *rand.Rand
	events, deck []gameEvent
	brokers      []*host
}

func (d *dealer) deal() (round []play) {
	if len(d.deck) == 0 {
		d.deck = slices.Clone(d.events)
		d.rng.Shuffle(len(d.deck), func(i, j int) { d.deck[i], d.deck[j] = d.deck[j], d.deck[i] })
	}
	size := []int{1, 2, 2, 3, 3}[d.rng.IntN(5)]
	var rest []gameEvent
	var delay time.Duration
	for _, e := range d.deck {
		victim, fits := d.fit(e, round)
		if !fits || len(round) == size {
			rest = append(rest, e)
			continue
		}
		round = append(round, play{e, victim, delay})
		delay += between(d.rng, 0, 8*time.Second)
	}
	d.deck = rest
	return round
}

// fit decides whether an event can join a round, and picks its victim. No server is used by two
// events, and one broker is left alone, so that there is always one to fail over to.
func (d *dealer) fit(e gameEvent, round []play) (victim *host, fits bool) {
	free := slices.Clone(d.brokers)
	for _, p := range round {
		bothUseDatabase := p.has(usesDatabase) && e.has(usesDatabase)
		if bothUseDatabase || p.name == e.name {
			return nil, false
		}
		if p.has(endsAll) {
			free = nil
		}
		free = slices.DeleteFunc(free, func(h *host) bool { return h == p.victim })
	}
	switch {
	case e.has(endsAll):
		return nil, len(free) == len(d.brokers)
	case !e.has(hitsOne):
		return nil, true
	case len(free) < 2:
		return nil, false
	case e.has(endsVictim):
		free = withoutSpared(free)
	}
	return free[d.rng.IntN(len(free))], true
}

// soak plays random rounds until d has nearly passed, and is calm for the rest.
func (g *gameDay) soak(d time.Duration, events []gameEvent) {
	end := time.Now().Add(d)
	g.brokers[0].spared, g.ours.auditor.spared = true, true
	g.add(unexplainedFailovers, 0)
	g.add(longPauses, 0)
	usage := g.sampleUsage()
	g.clients.Go(g.dumpDuringLongPauses)
	rounds := dealer{rng: rand.New(rand.NewPCG(g.seed, 0)), events: events, brokers: g.brokers}
	if d < g.scaled(shortestJudged) {
		g.playUntil(end.Add(-min(g.scaled(longestRound), d/2)), &rounds)
	} else {
		g.playUntil(usage.began.Add(g.scaled(warmUp)), &rounds)
		earlier := usage.rest()
		g.playUntil(end.Add(-poolsEmptyAfter-g.scaled(restSamples*restInterval+longestRound)), &rounds)
		usage.compareRests(earlier, usage.rest())
	}
	g.sleep(time.Until(end))
	g.event("the final check begins")
	g.stopLoad()
	g.clients.Wait()
	usage.judge("catalog", g.brokers[0].name, g.ours.auditor.name)
	g.clients.Go(g.ours.fsck)
	g.soakRound(nil)
	g.app.reread()
	g.clients.Wait()
	g.must(g.site.primary.SaveLog(g.site.newLog("postgres") + ".txt"))
}

// playUntil begins rounds until the given time.
func (g *gameDay) playUntil(last time.Time, rounds *dealer) {
	for time.Now().Before(last) {
		g.soakRound(rounds.deal())
		g.rereadIfDue()
		g.sleep(g.scaled(between(rounds.rng, 0, 20*time.Second)))
	}
}

func (g *gameDay) soakRound(plays []play) {
	n := g.add("rounds", 1)
	var names []string
	for _, p := range plays {
		names = append(names, p.name)
	}
	o := g.playRound(plays...)
	g.event("ROUND %d %v: outage %.1f s, pauses %.1f/%.1f/%.1f s, %d moves, %d failovers, errors: %s", n, names, g.outages.cover(o.period).Seconds(),
		o.longestPause(acknowledged).Seconds(), o.longestPause(consumed).Seconds(), o.longestPause(copied).Seconds(), o.moves, o.failovers, o.errorsText())
	long := g.longOnes(o.pauses)
	if len(long) > 0 {
		g.add(longPauses, 1)
	}
	for _, text := range g.describePauses(long) {
		g.event("LONG PAUSE in round %d %v: %s", n, names, text)
	}
	if len(long) > 0 || len(o.faults) > 0 {
		path := g.site.Dir(fmt.Sprintf("logs/round-%d.txt", n))
		lines := append(g.timelineSince(o.period.from), o.serverLog...)
		slices.Sort(lines)
		g.must(os.WriteFile(path, []byte(strings.Join(lines, "")), 0o644))
		g.event("  the round's events and server logs are merged in %s", path)
	}
}

func (r *report) timelineSince(t time.Time) (lines []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, line := range slices.Concat(r.events, r.findings) {
		if line >= clockTime(t) {
			lines = append(lines, line+"\n")
		}
	}
	return lines
}

func (g *gameDay) longOnes(pauses []pause) (long []pause) {
	for _, p := range pauses {
		if p.length()-g.outages.cover(p.window) > longPause+p.stage.allowance() {
			long = append(long, p)
		}
	}
	return long
}

// describePauses returns one line for the pauses of a stage that begin and end at about the same time.
func (g *gameDay) describePauses(pauses []pause) (lines []string) {
	const about = 5 * time.Second
	for len(pauses) > 0 {
		first := pauses[0]
		var partitions []int
		var rest []pause
		for _, p := range pauses {
			if p.stage == first.stage && p.from.Sub(first.from).Abs() < about && p.to.Sub(first.to).Abs() < about {
				partitions = append(partitions, p.partition)
			} else {
				rest = append(rest, p)
			}
		}
		slices.Sort(partitions)
		lines = append(lines, fmt.Sprintf("the %s waited %.1f s, of which %.1f s were an outage, from %s to %s, in partitions %v",
			first.stage, first.length().Seconds(), g.outages.cover(first.window).Seconds(), clockTime(first.from), clockTime(first.to), partitions))
		pauses = rest
	}
	return lines
}

// dumpDuringLongPauses saves the servers' goroutines while they still show what a client is waiting for.
func (g *gameDay) dumpDuringLongPauses() {
	for child.Pause(g.loading, time.Second) {
		if len(g.longOnes(g.app.ongoing())) == 0 {
			continue
		}
		for _, h := range g.runningHosts() {
			if dump, err := h.get(goroutineProfile); err == nil {
				g.event("  a pause is getting long; see %s", g.saveProfile(h, "goroutines.txt", dump))
			}
		}
		child.Pause(g.loading, 30*time.Second)
	}
}

func (g *gameDay) saveProfile(h *host, kind string, profile []byte) (path string) {
	path = g.site.Dir(fmt.Sprintf("logs/at-%s-%s-%s", time.Now().Format("150405"), h.name, kind))
	g.must(os.WriteFile(path, profile, 0o644))
	return path
}
