//go:build unix

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/server/health"
)

const (
	// statusLimit is the time within which status must respond.
	statusLimit = 15 * time.Second
	// slowProgress is the time in which a new record of every partition must pass all stages during a delay.
	slowProgress = 90 * time.Second
)

// slowdown delays a dependency for the victim, or for every server if there is none.
// The delays of overlapping events add up.
type slowdown struct {
	dependency string // as status names it
	delay      time.Duration
	links      func(*host) []*Gate
}

func slowDatabase(delay time.Duration) func(*gameDay, *host) {
	return slowdown{"database", delay, func(h *host) []*Gate { return h.catalog }}.inject
}

func slowBucket(delay time.Duration) func(*gameDay, *host) {
	return slowdown{"bucket", delay, func(h *host) []*Gate { return []*Gate{h.bucket} }}.inject
}

func (s slowdown) inject(g *gameDay, victim *host) {
	hosts := g.hosts
	if victim != nil {
		hosts = []*host{victim}
	}
	for _, h := range hosts {
		for _, link := range s.links(h) {
			defer link.Delay(s.delay)()
		}
	}
	g.sleep(g.scaled(20 * time.Second))
	alone, limit := len(g.round.plays) == 1, slowProgress
	if !alone {
		limit += longestRound // the other events must end first
	}
	if !g.app.flows(limit) {
		g.fault("no progress", "the application stalled for %v with a slow %s", limit, s.dependency)
	}
	s.checkStatus(g, limit, "--server", hosts[0].url)
	if victim == nil { // a victim that has handed its shards over may have no recent requests
		s.checkStatus(g, limit)
	}
	if victim != nil && alone && !g.within(limit, time.Second, func() bool { return shardsServed(victim) == 0 }) {
		g.fault("no handover", "%s keeps its shards, although the %s is slow only for it", victim.name, s.dependency)
	}
}

// checkStatus waits until status names the slow dependency. No attempt may exceed statusLimit.
func (s slowdown) checkStatus(g *gameDay, limit time.Duration, flags ...string) {
	var err error
	g.within(limit, 3*time.Second, func() bool {
		began := time.Now()
		var text string
		text, err = g.ours.operator(2*statusLimit, append([]string{"status", "--json", "--no-objects"}, flags...)...)
		if took := time.Since(began); took > statusLimit {
			g.fault("slow status", "status %v took %v", flags, took)
		}
		if text != "" { // an incomplete status exits with 5
			err = s.judgeStatus(text, len(g.round.plays) == 1)
		}
		return err == nil
	})
	if err != nil {
		g.fault("wrong status", "status %v with a slow %s: %v", flags, s.dependency, err)
	}
}

// judgeStatus requires that the dependency is named. Without other events, it must come first, and
// no server needs to be started.
func (s slowdown) judgeStatus(text string, alone bool) error {
	var status struct{ Problems []health.Problem }
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		return err
	}
	place := slices.IndexFunc(status.Problems, func(p health.Problem) bool { return strings.Contains(p.What, s.dependency+" is slow") })
	if place < 0 || alone && place > 0 {
		return fmt.Errorf("it reports %q", status.Problems)
	}
	for _, p := range status.Problems {
		if alone && strings.Contains(strings.ToLower(p.Next), "start ") {
			return errors.New("it advises: " + p.Next)
		}
	}
	return nil
}
