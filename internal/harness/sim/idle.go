package sim

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// ruleWhole: idle expiry never deletes a part of a stream.
const ruleWhole Rule = "I16"

const (
	// idleStream has an idle rule, and nothing else deletes its rows.
	idleStream = "x-idle"
	idleTime   = 5 * time.Second
)

// idleCallers replace callers in a run with idle expiry.
var idleCallers = map[string]func(*httpClient){"c7": (*httpClient).raceExpiry}

// WithIdleExpiry returns a run with brokers whose client appends to a stream just as it expires.
func (c Config) WithIdleExpiry() Config {
	c = c.WithBrokers()
	c.idles, c.Followers, c.extraStreams = true, 0, c.extraStreams+1
	c.Span, c.Steps = 3*time.Minute, 12000
	return c
}

// startIdleExpiry stores the rule.
func (s *Sim) startIdleExpiry() {
	if !s.cfg.idles {
		return
	}
	s.expiring = make(chan struct{}, 1)
	rules, _ := json.Marshal(catalog.PrefixRules{idleStream: catalog.Rule{Age: idleTime, Idle: true}.Stored()}) // it cannot fail
	if _, err := s.cat.UpdateState(context.Background(), catalog.StateChange{Key: catalog.PrefixRulesKey, Value: rules}); err != nil {
		s.check.violated(ruleStart, "store the idle rule: %v", err)
	}
}

// deleteIdleStreams runs a writer's part of idle expiry until ctx ends, or stop is called.
func (p *process) deleteIdleStreams(ctx context.Context, b *broker.Broker) (stop func()) {
	if !p.sim.cfg.idles {
		return func() {}
	}
	ctx, cancel := context.WithCancel(named(ctx, "idle expiry"))
	var running sync.WaitGroup
	running.Go(func() { _ = b.DeleteIdleStreams(ctx) }) // it returns nil
	return func() {
		cancel()
		running.Wait()
	}
}

// beforeIdleCommit lets the client race a commit, and sometimes freezes its process first. An owner
// freezes until it is replaced, and an auditor for about as long as an append takes.
func (p *process) beforeIdleCommit(cuts []catalog.StreamCut) {
	s := p.sim
	if !s.cfg.idles || !slices.ContainsFunc(cuts, func(c catalog.StreamCut) bool { return c.Name == idleStream }) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch rng := p.rand("freeze "+time.Since(s.trace.began).String(), 0); {
	case s.direct || p.immune || rng.IntN(3) > 0:
	case p.machine == nil:
		p.stalledUntil = time.Now().Add(2 * time.Second)
	default:
		p.stalledUntil = time.Now().Add(s.cfg.Lease + time.Duration(rng.Int64N(int64(s.cfg.Lease))))
		s.cover.hit("idle commit of a frozen owner")
	}
	select {
	case s.expiring <- struct{}{}:
	default:
	}
}

// raceExpiry appends a row or two, each on the condition that it follows the last. It then waits until
// the stream's owner is about to commit the delete, or until the auditor has asked it to.
func (c *httpClient) raceExpiry() {
	s, last := c.p.sim, "none"
	c.stream = idleStream
	for c.p.ctx.Err() == nil {
		for n := 1 + c.rng.IntN(2); n > 0; {
			var stored bool
			if last, stored = c.appendAfter(last); stored {
				n--
			} else if !c.pause(time.Second) {
				return
			}
		}
		if c.rng.IntN(3) == 0 {
			for !s.idleRequested() && c.pause(time.Second) {
			}
			continue
		}
		select {
		case <-s.expiring:
			wakeup.Yield(c.p.ctx)
		case <-time.After(time.Minute):
		case <-c.p.ctx.Done():
		}
	}
}

func (s *Sim) idleRequested() bool {
	page, err := s.cat.ListState(context.Background(), statetable.Idle, "", 1)
	return err == nil && len(page.Records) > 0
}

// appendAfter returns the condition of the next append.
func (c *httpClient) appendAfter(last string) (next string, stored bool) {
	s := c.p.sim
	ack := s.drawAck(c.rng)
	recs := s.model.attemptAs(c.p, ack, c.stream, 1, 20)
	s.check.conditional(recs[0], last)
	r := c.do(http.MethodPost, "rows?ack="+string(ack)+"&if_last="+last, recs[0].payload+"\n", http.Header{"Content-Type": {"text/plain"}})
	switch res := new(httpapi.Appended); c.outcome("conditional append", &r, "condition-failed") {
	case "condition-failed":
		if r.end.Current == "none" && last != "none" {
			c.p.hit("idle stream starts again")
		}
		return r.end.Current, false
	case "fine":
		if json.Unmarshal(r.body, res) == nil {
			s.check.appended(c.p, recs, res, ack)
			return res.LastToken, true
		}
	}
	return last, false
}

// expiredWhole follows a step that has deleted rows of the idle stream. No row of that stream may
// survive: neither one that was acknowledged before, nor one that was appended after a deleted row.
func (k *checker) expiredWhole(s *catalog.Stream, c *call) {
	liveFrom := s.LiveFrom
	if !s.Deleted || liveFrom != s.Last.Next() {
		k.violated(ruleWhole, "%s deleted the rows of %q before %s, and kept those up to %s", c.p.name, s.Name, liveFrom, s.Last)
	}
	if c.p.audits {
		k.sim.cover.hitLocked(k.sim, "idle stream deleted by an auditor")
	} else {
		k.sim.cover.hitLocked(k.sim, "idle stream deleted by its owner")
	}
	acknowledged := slices.DeleteFunc(slices.Clone(k.model.records), func(r *record) bool { return r.stream != idleStream || r.acked == "" })
	k.pending = append(k.pending, func() {
		for _, r := range k.model.records {
			survives := r.stream == idleStream && r.inHistory && !r.position().Less(liveFrom)
			continues := r.follows != (segment.Pos{}) && r.follows.Less(liveFrom)
			if survives && (continues || slices.Contains(acknowledged, r)) {
				k.violated(ruleWhole, "%q at seq %d belongs to a stream whose rows before %s expired without it", short(r.payload), r.at, liveFrom)
				return
			}
		}
	})
}
