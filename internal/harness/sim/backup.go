package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// vaultNumber makes the backup's destination "store9" in the trace.
const vaultNumber = 8

// backupLoad is what a run with backups does. The zero value is a run without them.
type backupLoad struct {
	processes int
	pace      time.Duration // the longest pause between two rounds of a process
	reads     bool          // see WithBucketReads
	omits     bool          // see WithOmittingStore
}

func (c *Config) backsUp() bool { return c.backups.processes > 0 }

// WithBackups adds one or two backups with one destination to any run. Every snapshot is restored at
// the end. Call it after the other methods.
func (c Config) WithBackups() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 89))
	processes := 1 + rng.IntN(3)/2
	c.backups = backupLoad{processes: processes, pace: time.Duration(processes) * c.Span / 20}
	// A round takes many steps, and must end within half a read grace.
	c.Steps, c.Rates.Wait = c.Steps+3000, min(c.Rates.Wait, 12)
	return c
}

func (s *Sim) newVault() *bucket {
	options := memstore.Options{
		Seed: s.cfg.Seed + vaultNumber, MinPart: 512,
		Mutable: func(string) bool { return false }, MayReadDeleted: func(string) bool { return true },
	}
	return &bucket{Driver: memstore.New(options), number: vaultNumber}
}

func (s *Sim) startBackups() {
	for i := range s.cfg.backups.processes {
		s.begin(fmt.Sprint("b", i+1))
	}
	if s.cfg.backups.reads {
		s.begin("n1")
	}
}

// backupStoreConfig has no practical timeout, so that a stalled round continues.
func (p *process) backupStoreConfig() objstore.Config {
	return objstore.Config{Attempts: 3, Concurrency: 1, CallTimeout: 24 * time.Hour, TotalTimeout: 24 * time.Hour, Jitter: p.jitter}
}

func (p *process) backupStore(b *bucket) (*objstore.Store, error) {
	return objstore.New(p.sim.cfg.Hooks.requests(p.name, &stepStore{Driver: b, p: p, bucket: b}), p.backupStoreConfig())
}

// backupSource opens the buckets for reading. It calls before ahead of each request of the process.
func (p *process) backupSource(before func(*call)) (objstore.Classes, error) {
	s := p.sim
	p.intercept = func(c *call) {
		s.check.backupMaySend(c)
		before(c)
	}
	var source objstore.Set
	for _, b := range s.buckets {
		store, err := p.backupStore(b)
		if err != nil {
			return nil, err
		}
		source = append(source, store)
	}
	return objstore.Classes{string(segment.ClassStandard): source}, nil
}

// newBackup wires the real runner. It calls before ahead of each request.
func (p *process) newBackup(before func(*call)) (*backup.Runner, error) {
	source, err := p.backupSource(before)
	if err != nil {
		return nil, err
	}
	to, err := p.backupStore(p.sim.vault)
	if err != nil {
		return nil, err
	}
	return backup.NewRunner(backup.RunOptions{
		Source: source, To: to, Concurrency: 1, Log: p.log(), Store: p.backupStoreConfig(),
		Now: p.backupClock(), NewID: func() segment.UUID { return p.newUUID("snapshot") },
	})
}

// backupClock is monotonic, like the clock that times a real round. It also shows the checker when a round begins.
func (p *process) backupClock() func() time.Time {
	var began time.Time
	return func() time.Time {
		if p.sim.cfg.Hooks.NoRoundLimit && inRoundStep(stepTimeLimit) {
			return began
		}
		if calledFrom("snapshot.(*Source).Take") && !inRoundStep("run") {
			began = time.Now()
			p.sim.check.update(p.sim.check.roundBegins)
		}
		return time.Now()
	}
}

func drawPause(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(1 + rng.Int64N(int64(limit)))
}

// pauseBeforeListings lets other work happen between some steps of a round.
func (p *process) pauseBeforeListings(rng *rand.Rand) func(*call) {
	return func(c *call) {
		if c.op == objstore.OpList && rng.IntN(16) == 0 {
			p.pause(p.ctx, drawPause(rng, min(p.sim.cfg.ReadGrace/4, 15*time.Second)))
		}
	}
}

func (p *process) runBackup() {
	s, rng := p.sim, p.rand("backup", 0)
	runner, err := p.newBackup(p.pauseBeforeListings(rng))
	if err != nil {
		s.check.violated(ruleStart, "%s: %v", p.name, err)
		return
	}
	for p.pause(p.ctx, drawPause(rng, s.cfg.backups.pace)) {
		_, err := runner.Round(p.ctx)
		p.log().Info("backup round", "error", err)
		permanent := errors.Is(err, backup.ErrSourceRefused) || errors.Is(err, backup.ErrWrongDestination) || errors.Is(err, backup.ErrDamaged)
		if permanent && p.alive() {
			s.check.violated(ruleBackupRuns, "%s: %v", p.name, err)
		}
	}
}

// takeLastSnapshot must succeed, whatever the faults left in the source and in the destination.
func (s *Sim) takeLastSnapshot() error {
	p := s.newBareProcess("b0")
	defer p.end()
	runner, err := p.newBackup(func(*call) {})
	if err != nil {
		return err
	}
	_, err = runner.Round(p.ctx)
	return err
}

// openVault reads and writes the destination without steps or faults.
func (s *Sim) openVault(ctx context.Context) (*backup.Destination, error) {
	store, err := objstore.New(s.vault, objstore.Config{Concurrency: 1})
	if err != nil {
		return nil, err
	}
	return backup.Open(ctx, store)
}

// finishBackups comes last, so that it knows every offset that the original deployment issued.
func (s *Sim) finishBackups() {
	if !s.cfg.backsUp() || s.check.broken() {
		return
	}
	if err := s.calmly(s.takeLastSnapshot); err != nil {
		s.check.violated(ruleBackupRuns, "a round without faults: %v", err)
	}
	if s.cfg.backups.reads {
		s.readBucketsAtRest()
		s.check.checkBucketReads()
	}
	s.restoreSnapshots()
}
