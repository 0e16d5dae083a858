package sim

import (
	"context"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

// ruleProgress: every kind of request keeps succeeding while a dependency is slow.
const ruleProgress Rule = "progress"

const (
	// The delay begins once the shards are balanced. Progress is counted after the writers have adapted.
	slowFrom    = 20 * time.Second
	slowAdapted = slowFrom + 40*time.Second
	slowUntil   = slowAdapted + 2*time.Minute
	slowSpan    = slowUntil + 50*time.Second
	// slowWriter is the one that is slow if the others are not.
	slowWriter = "w1"
)

// slowness is a delay of the writers' calls. The zero value is none.
type slowness struct {
	roundTrip, request time.Duration // to the catalog and to the bucket
	onlyUploads        bool
	oneWriter          bool
	// patience is added to the clients' timeouts, which are otherwise far below those of real clients.
	patience time.Duration
}

// Slow returns a run in the recommended configuration whose only fault is a slow catalog or bucket,
// for one writer or for all. A third of the seeds have HTTP clients, and the others Kafka clients.
func Slow(seed uint64) Config {
	c := Default(seed).WithTopics().WithTransactions()
	if seed/4%3 == 2 {
		c = Default(seed).WithProbes()
	}
	c = c.withoutFaults()
	c.Span = slowSpan
	c.slow = slowness{oneWriter: seed%2 == 1, patience: 26 * time.Second}
	percent := []time.Duration{30, 60, 100, 100}[rand.New(rand.NewPCG(seed, 64)).IntN(4)]
	if seed/2%2 == 0 {
		c.slow.roundTrip = time.Second * percent / 100
	} else {
		c.slow.request = 5 * time.Second * percent / 100
		c.slow.onlyUploads = seed/4%4 == 1
	}
	return c
}

// withoutFaults returns the recommended configuration with three writers, a real lease, and nothing going wrong.
func (c Config) withoutFaults() Config {
	c = c.Recommended()
	c.Writers, c.Shards, c.Buckets, c.Lease, c.Steps = 3, 3, 1, 5*time.Minute, 200_000
	c.Events, c.Trims, c.Reshards, c.Rates, c.maintenance = 0, 0, 0, Rates{}, maintenanceLoad{}
	c.load = topicLoad{members: c.load.members, newProtocol: c.load.newProtocol, minAck: c.load.minAck}
	c.txns = transactionLoad{producers: c.txns.producers, readers: c.txns.readers, pace: c.txns.pace, think: c.txns.think}
	return c
}

func (c *Config) isSlow() bool { return c.slow != slowness{} }

// slowRunIsEnding stops the HTTP appends. Every run ends with a crash and a takeover, which would be a
// second fault if it dropped an unacknowledged row that a follower has seen.
func (s *Sim) slowRunIsEnding() bool { return s.cfg.isSlow() && time.Until(s.end) < 5*time.Second }

// catalogDelay is that of one call. As in PostgreSQL, a change takes two round trips.
func (s slowness) catalogDelay(mutates bool) time.Duration {
	if mutates {
		return 2 * s.roundTrip
	}
	return s.roundTrip
}

func (s slowness) bucketDelay(op objstore.Op) time.Duration {
	isUpload := op == objstore.OpPut || op == objstore.OpUploadPart
	if s.onlyUploads && !isUpload {
		return 0
	}
	return s.request
}

// travel waits for the request or the response of a call with that delay, if the process is slow now.
func (p *process) travel(ctx context.Context, delay time.Duration) {
	if delay == 0 || p.name[0] != 'w' {
		return
	}
	spared := p.sim.cfg.slow.oneWriter && p.name != slowWriter
	at := time.Since(p.sim.trace.began)
	if spared || at < slowFrom || at >= slowUntil {
		return
	}
	select {
	case <-time.After(delay / 2):
	case <-ctx.Done():
	case <-p.ctx.Done(): // a detached call must end with its process
	}
	wakeup.Yield(ctx)
}

// awaitResponse makes a call. A delayed response is lost if the caller has left by then.
func (p *process) awaitResponse(ctx context.Context, c *call, delay time.Duration) fate {
	f := p.sim.park(ctx, c)
	p.travel(ctx, delay)
	if delay > 0 && f.kind == FaultNone && ctx.Err() != nil {
		f.kind = FaultLost
	}
	return f
}

// progressed counts a success that only runs with a delay need.
func (p *process) progressed(what string) {
	if p.sim.cfg.isSlow() {
		p.hit(what)
	}
}

// scheduleSlowChecks requires progress, and that shards leave only a writer that is slower than the others.
func (s *Sim) scheduleSlowChecks() {
	if !s.cfg.isSlow() {
		return
	}
	var before Coverage
	s.in(slowAdapted, func() { before = s.coverageNow() })
	s.in(slowUntil, func() { s.checkProgress(before) })
	if !s.cfg.slow.oneWriter {
		s.in(slowFrom, func() { s.check.pinnedUntil = s.end })
		return
	}
	if s.cfg.slow.onlyUploads {
		s.expectHandover()
		return
	}
	s.in(slowUntil-time.Minute, func() {
		s.expectShards(slowWriter, 0)
		s.check.pinnedUntil = time.Now().Add(time.Minute)
	})
	s.in(slowSpan-time.Second, func() { s.expectShards(slowWriter, 1) })
}

func (s *Sim) coverageNow() Coverage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.cover)
}

func (s *Sim) checkProgress(before Coverage) {
	wanted := []string{"HTTP GET", "HTTP POST"}
	if s.cfg.topics {
		wanted = []string{"produce acks=" + string(acksAll), "record fetched", "group commit", "transaction commit"}
	}
	now := s.coverageNow()
	for _, what := range wanted {
		if now[what] == before[what] {
			s.check.violated(ruleProgress, "no %q in %v, with %v per round trip and %v per bucket request", what, slowUntil-slowAdapted, s.cfg.slow.roundTrip, s.cfg.slow.request)
		}
	}
}

// expectHandover lets the shard return, because a writer without shards cannot measure its uploads.
func (s *Sim) expectHandover() {
	handedOver := false
	for at := slowFrom; at < slowUntil; at += 5 * time.Second {
		s.in(at, func() { handedOver = handedOver || s.shardsOwnedBy(slowWriter) == 0 })
	}
	s.in(slowUntil, func() {
		if !handedOver {
			s.expectShards(slowWriter, 0)
		}
	})
}

func (s *Sim) shardsOwnedBy(writer string) (owned int) {
	for chain := range s.check.rows {
		if s.check.rows[chain].Address == writer {
			owned++
		}
	}
	return owned
}

func (s *Sim) expectShards(writer string, want int) {
	if owned := s.shardsOwnedBy(writer); owned != want {
		s.check.violated(ruleNoMove, "%s owns %d shards, want %d", writer, owned, want)
	}
}
