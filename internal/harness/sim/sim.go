package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// Sim is one world. Its scheduler runs on the goroutine that called Run, inside a
// testing/synctest bubble.
type Sim struct {
	cfg     Config
	rng     *rand.Rand // the scheduler's own
	mem     *bucket    // the one that decides
	buckets []*bucket  // of the set, that one first
	vault   *bucket    // the destination of backups
	cat     *memory.Catalog
	db      *database // serves cat to the processes
	model   *model
	check   *checker
	end     time.Time
	wake    chan struct{} // a call parked; capacity 1

	hasStored atomic.Bool // a stored slot has joined the history

	applying sync.Mutex // model, checker: one step at a time
	delayed  bool       // that step is a call which its caller has given up

	mu           sync.Mutex // all below
	steps        int
	arrivals     int // calls that have parked
	parked       []*call
	late         []*call
	yielders     []*yielder
	doomed       []*process
	bill         bill
	direct       bool // calls happen at once: the faults are over
	mayRaise     bool // retention was set, so writers may raise watermarks
	trace        trace
	cover        Coverage
	terms        map[string]bool // roles that are asked to end in order
	catalogAway  time.Time
	outages      []interval // of all processes
	cutOffs      []outage
	stoppedUntil time.Time               // of all writers
	localFrom    time.Time               // when an incident switches clients to local acknowledgements
	stepped      time.Duration           // what the database's clock is ahead
	probed       map[string]*process     // the latest writer at each address
	listeners    map[string]*listener    // by address
	expiring     chan struct{}           // has a value when an owner is about to delete the idle stream
	servers      map[string]*topicServer // likewise
	placed       map[placement]recordingWriter

	// The scheduler's own.
	events    []event
	slow      []*call
	lives     map[string]int
	processes map[string]*process // by role
	back      rollback
	recovery  recovery
	rebuilt   bool
	dropDue   bool                  // the catalog is yet to be dropped
	followers map[string]*following // by role; Sim.mu
	idleUntil map[string]time.Time  // by stream; Sim.mu
	machines  map[string]*machine
	running   sync.WaitGroup
	auditing  sync.WaitGroup // those of them that audit
	producers []*producer
	discards  []discard // Sim.mu
	minAckSet bool      // Sim.applying
	retained  bool      // a policy that gives up was ever set

	cleanedUploads int // Sim.applying
	clockStepped   bool
	faultsOver     bool
}

// Result of a run.
type Result struct {
	Seed     uint64
	Steps    int
	Virtual  time.Duration
	Rows     int // acknowledged
	Hash     uint64
	Coverage Coverage
	Findings []Finding
	Tail     []string
	// Exemptions counts how often each one applied, by name.
	Exemptions Coverage
}

// Err is nil if no rule was broken.
func (r *Result) Err() error {
	if len(r.Findings) == 0 {
		return nil
	}
	var lines []string
	for _, f := range r.Findings {
		lines = append(lines, f.String())
	}
	return fmt.Errorf("seed %d, step %d:\n  %s\nthe last steps:\n%s", r.Seed, r.Steps, strings.Join(lines, "\n  "), strings.Join(r.Tail, "\n"))
}

// Prepare is called once, before the first bubble of a process.
func Prepare() { segment.KeepCoders(32) }

// Run runs a seed. It must be called inside a bubble of testing/synctest, and returns with
// every goroutine of the run ended.
func Run(cfg Config) Result {
	s := &Sim{
		cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 1)), model: newModel(), wake: make(chan struct{}, 1), cover: Coverage{}, bill: newBill(),
		terms: map[string]bool{}, lives: map[string]int{}, processes: map[string]*process{}, followers: map[string]*following{}, back: newRollback(), machines: map[string]*machine{},
	}
	s.trace = trace{all: cfg.Trace, began: time.Now()}
	s.probed = map[string]*process{}
	s.listeners, s.placed = map[string]*listener{}, map[placement]recordingWriter{}
	s.servers = map[string]*topicServer{}
	s.check = newChecker(s)
	s.end = time.Now().Add(cfg.Span)
	s.build()
	if cfg.script != nil {
		s.runScript()
	} else if !s.check.broken() {
		s.start()
		s.schedule()
		if s.cfg.calm {
			s.endPasses()
		}
		s.stop()
	}
	if !s.check.broken() && !cfg.endsWithScript {
		s.settleAll()
		s.finishBackups()
	}
	return s.result()
}

func (s *Sim) result() Result {
	r := Result{
		Seed: s.cfg.Seed, Steps: s.steps, Virtual: time.Since(s.trace.began), Hash: s.trace.hash, Coverage: s.cover,
		Findings: s.check.findings, Exemptions: s.check.exempted,
	}
	for _, rec := range s.model.records {
		if rec.acked != "" {
			r.Rows++
		}
	}
	if len(r.Findings) > 0 {
		r.Tail = s.trace.tail(80)
	}
	return r
}

// build makes the buckets, the catalog and the disks, and founds the deployment.
func (s *Sim) build() {
	for i := range max(1, s.cfg.Buckets) {
		s.buckets = append(s.buckets, s.newBucket(i))
	}
	s.mem, s.vault = s.buckets[0], s.newVault()
	s.cat = memory.New(memory.Options{Clock: s.databaseNow, Skip: s.cfg.Hooks.Skip})
	s.db = &database{Catalog: s.cat, hooks: &s.cfg.Hooks, embedded: s.cfg.embedded}
	for i := range s.cfg.Writers {
		name := fmt.Sprintf("w%d", i+1)
		disk := powercut.New()
		disk.Quiet()
		s.machines[name] = &machine{name: name, disk: disk}
	}
	s.direct = true
	if err := s.found(); err != nil {
		s.check.violated(ruleStart, "found the deployment: %v", err)
	}
	s.direct = false
}

func (s *Sim) found() error {
	p, err := s.newProcess("found")
	if err != nil {
		return err
	}
	ctx := context.Background()
	if _, err := s.cat.Init(ctx, p.newUUID("deployment")); err != nil {
		return err
	}
	if _, err := check.Ensure(ctx, p.catalog, p.classes); err != nil {
		return err
	}
	if !s.cfg.gracesUnset {
		if _, err := p.catalog.SeedReadGrace(ctx, s.cfg.ReadGrace); err != nil {
			return err
		}
		if _, err := p.catalog.SeedOrphanGrace(ctx, s.cfg.OrphanGrace); err != nil {
			return err
		}
	}
	if _, err = p.node().Bootstrap(ctx, s.cfg.Shards); err != nil {
		return err
	}
	if s.cfg.topics {
		if err := p.foundTopics(); err != nil {
			return err
		}
	}
	if err := s.watchMirror(); err != nil {
		return err
	}
	return p.chooseSettings()
}

// epochs are those of the catalog.
func (s *Sim) epochs() (out []catalog.Topology) {
	s.cat.View(func(v memory.View) {
		for t := range v.Topologies() {
			out = append(out, *t)
		}
	})
	return out
}

// databaseNow is the database's clock.
func (s *Sim) databaseNow() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Round(0).Add(s.stepped)
}

// leastGrace is the least time between a death and a delete: the read grace, less what
// the auditors let the database's clock step unseen, if it did.
func (s *Sim) leastGrace() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stepped != 0 {
		return s.cfg.ReadGrace / 2
	}
	return s.cfg.ReadGrace
}

func (s *Sim) setDirect(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.direct = on
}

func (s *Sim) stepCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.steps
}

func (s *Sim) isDirect() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.direct
}

// start begins all processes and draws the events.
func (s *Sim) start() {
	for i := range s.cfg.Writers {
		s.begin(fmt.Sprintf("w%d", i+1))
	}
	for i := range s.cfg.Auditors {
		s.begin(fmt.Sprintf("a%d", i+1))
	}
	for i := range s.cfg.Readers {
		s.begin(fmt.Sprintf("r%d", i+1))
	}
	for i := range s.cfg.Followers {
		s.begin(fmt.Sprintf("f%d", i+1))
	}
	s.drawEvents()
	s.drawMaintenance()
	s.drawIncident()
	s.scheduleSlowChecks()
	if begin := s.cfg.outageOnly; begin != nil {
		s.in(outageFrom, func() { begin(s) })
	}
	s.startCallers()
	if s.cfg.topics {
		s.startTopics()
	}
	if s.cfg.cleans() {
		s.startCleaning()
	}
	s.startTransactions()
	if s.cfg.hasImports() {
		s.startImports()
	}
	s.startBackups()
}

// begin starts a process of a role.
func (s *Sim) begin(name string) {
	p, err := s.newProcess(name)
	if err != nil {
		s.check.violated(ruleStart, "%s: %v", name, err)
		return
	}
	s.processes[name] = p
	run := p.runReader
	if s.cfg.transacts() {
		run = p.runCommittedReader
	}
	switch name[0] {
	case 'w':
		p.machine, p.knowsMinAck = s.machines[name], s.minAckSet && !s.back.behind
		run = p.runWriter
	case 'a':
		s.auditing.Add(1)
		run = p.runAuditor
	case 'b':
		p.external, run = true, p.runBackup
	case 'n':
		p.external, run = true, p.runBucketReader
	case 'f':
		run = p.runFollower
	case 'c':
		p.immune, run = true, p.runCaller
	}
	s.running.Go(run)
}

// stop kills all processes, and lets what they had sent arrive, or not.
func (s *Sim) stop() {
	for _, name := range sortedKeys(s.processes) {
		s.kill(s.processes[name], "the end")
	}
	s.db.standby.Store(nil)
	s.setDirect(true)
	s.running.Wait()
	for len(s.late) > 0 && !s.check.broken() {
		s.applyLate(s.rng.IntN(len(s.late)))
	}
	s.setDirect(false)
}
