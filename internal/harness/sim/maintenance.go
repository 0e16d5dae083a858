package sim

import (
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/catalogfailover"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// maintenanceLoad is how often the database is interrupted without losing an acknowledged commit.
type maintenanceLoad struct {
	restarts, promotions int
	// disconnects are outages of the standby. Most end with its promotion.
	disconnects int
	// confirms means that the standby disconnects although disconnects is 0.
	confirms bool
	// cutOffs are outages without a restart; see eventCatalogAway.
	cutOffs int
	// outage is the longest time for which a restart or promotion makes the catalog unreachable.
	outage time.Duration
	// writers are the choices for what happens to the writers at the same time.
	writers []writerFate
}

func (l *maintenanceLoad) losesStandby() bool { return l.disconnects > 0 || l.confirms }

type writerFate string

const (
	writersRun    writerFate = "running writers"
	oneWriterDies writerFate = "a dead writer"
	allWritersDie writerFate = "all writers dead"
	writersStop   writerFate = "stopped writers"
)

// WithRestarts returns the run with restarts of the database.
func (c Config) WithRestarts() Config {
	c.maintenance = maintenanceLoad{
		restarts: 1, cutOffs: 1, outage: 30 * time.Second, // longer than half of the transaction timeouts
		writers: []writerFate{writersRun, writersRun, oneWriterDies, oneWriterDies, allWritersDie, writersStop},
	}
	return c
}

// Recommended returns the run in a configuration for which docs/guarantees.md makes its five promises.
// In two of three seeds that is the default deployment, in which the operator has set nothing.
// Bucket and database keep what they acknowledged, nobody salvages, and no exemption applies.
// Call it after the methods that choose the workload.
func (c Config) Recommended() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 63))
	if !c.topics {
		c.Span, c.Events = 3*time.Minute, 12
		c.Rates.Wait, c.Rates.Crash = 10, min(c.Rates.Crash, 1) // as in WithAutoWriters
	}
	c.strict, c.auto, c.probes, c.load.minAck = true, true, true, acklevel.Mirrored
	switch rng.IntN(6) {
	case 0:
		c.lossless, c.load.minAck = true, acklevel.Shared
	case 1:
		c = c.WithMirror()
		c.lossless = true
	default:
		c = c.WithMirror()
	}
	c.Rollback, c.Drop, c.Losses = false, false, 0
	c.load.dropsLast, c.clean.dropAfter, c.clean.slowUploads = false, 0, 0
	c = c.WithRestarts()
	c.maintenance.restarts, c.maintenance.promotions = rng.IntN(2), 1+rng.IntN(3)/2
	if rng.IntN(4) == 0 { // so that owners outlast an outage of a minute
		c.Lease, c.Rates.AwayCatalogMax = 90*time.Second, 70*time.Second
	}
	return c
}

// WithStandbyOutages adds commits that are visible but unacknowledged, and that a promotion may lose.
func (c Config) WithStandbyOutages() Config {
	c.maintenance.disconnects, c.maintenance.promotions = 2, c.maintenance.promotions/2
	return c
}

// chooseSettings stores what the operator wants other than the defaults, before any writer starts.
func (p *process) chooseSettings() error {
	s := p.sim
	wanted, byDefault := acklevel.Local, acklevel.Local
	if s.cfg.strict {
		wanted, s.minAckSet = s.cfg.load.minAck, true
	}
	if s.cfg.mirror {
		byDefault = acklevel.Mirrored
	}
	if wanted != byDefault {
		if err := acklevel.SetMinimum(p.ctx, p.catalog, wanted); err != nil {
			return err
		}
	}
	if !s.cfg.lossless || s.cfg.Hooks.Undeclared {
		return nil
	}
	return catalogfailover.Set(p.ctx, p.catalog, lostcommits.Lossless)
}

// drawMaintenance leaves the last third of the run for the consequences.
func (s *Sim) drawMaintenance() {
	draw := func(n int, do func()) {
		for range n {
			s.in(s.between(5*time.Second, s.cfg.Span*2/3), do)
		}
	}
	load := &s.cfg.maintenance
	draw(load.restarts, func() { s.maintain(s.restartDatabase) })
	draw(load.promotions, func() { s.maintain(s.promoteStandby) })
	draw(load.disconnects, s.disconnectStandby)
	draw(load.cutOffs, s.eventCatalogAway)
}

// maintain restarts or replaces the database's server. Writers may die shortly before or after that.
func (s *Sim) maintain(change func()) {
	load := &s.cfg.maintenance
	length := s.between(0, []time.Duration{time.Second, load.outage}[s.rng.IntN(2)])
	delay, writers := time.Second, load.writers[s.rng.IntN(len(load.writers))]
	switch writers {
	case oneWriterDies:
		s.in(s.between(0, 3*delay+length), s.killLeader)
	case allWritersDie:
		s.in(delay, s.killWriters)
	case writersStop:
		delay = 6 * time.Second // enough for most shutdowns
		s.stopWriters(delay + length)
	}
	s.in(delay, func() {
		s.cover.hitLocked(s, "database maintenance with "+string(writers))
		change()
		s.cutOff(outage{length: length, hangs: s.rng.IntN(2) == 0})
	})
}

func (s *Sim) killWriters() {
	for _, name := range sortedKeys(s.machines) {
		if p := s.processes[name]; p != nil {
			s.kill(p, "with the database")
		}
	}
}

// stopWriters shuts all writers down gracefully, and keeps them stopped for a while.
func (s *Sim) stopWriters(d time.Duration) {
	s.note("", "writers stop", d.String())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stoppedUntil = time.Now().Add(d)
}

// stoppedFor returns how much longer the writers must stay stopped.
func (s *Sim) stoppedFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Until(s.stoppedUntil)
}

// disconnectStandby begins a time in which no commit is acknowledged. The primary may restart meanwhile.
func (s *Sim) disconnectStandby() {
	standby := s.cat.Snapshot()
	if !s.db.standby.CompareAndSwap(nil, standby) {
		return
	}
	s.note("", "standby disconnects", "")
	d := s.between(time.Second, []time.Duration{8 * time.Second, 30 * time.Second}[s.rng.IntN(5)/4])
	if s.rng.IntN(3) == 0 {
		s.in(s.between(0, d), s.restartDatabase)
	}
	if s.rng.IntN(4) > 0 {
		s.in(d, func() { s.maintain(s.promoteStandby) })
		return
	}
	s.in(d, func() {
		if s.db.standby.CompareAndSwap(standby, nil) {
			s.note("", "standby catches up", "")
		}
	})
}

// interval is an outage of the catalog.
type interval struct{ from, to time.Time }

// extendOutage requires s.mu.
func (s *Sim) extendOutage(d time.Duration) {
	now := time.Now()
	if now.After(s.catalogAway) {
		s.outages = append(s.outages, interval{from: now})
	}
	if end := now.Add(d); end.After(s.catalogAway) {
		s.catalogAway, s.outages[len(s.outages)-1].to = end, end
	}
}

// outageSince reports whether an outage of the catalog began after t.
func (s *Sim) outageSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.outages) > 0 && s.outages[len(s.outages)-1].from.After(t)
}
