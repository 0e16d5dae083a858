package auditor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/internal/auditor/receipts"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/relayexpiry"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// Settler settles one batch of a chain; *settle.Settler is one.
type Settler interface {
	RunOnce(ctx context.Context, chain segment.Chain, owner string) (settle.Report, error)
	// RunMarker serves a marker of gc, tail-fill or pack-merge.
	RunMarker(ctx context.Context, m catalog.Marker, owner string) (settle.Report, error)
	// Drain empties slots ahead of their schedule.
	Drain(ctx context.Context, chain segment.Chain, through segment.ID, owner string) (settle.Report, error)
	partitionCleaner
}

// Deps are what an auditor works with; none has a default but Budget, Around and Wait.
type Deps struct {
	ID      string // of this process, in leases; never that of another
	Catalog catalog.Catalog
	Classes objstore.Classes
	Settler Settler
	Expirer Expirer // nil: retention rules are not applied
	Logger  *slog.Logger
	// Budget is the one that Settler spends from; nil: no bound.
	Budget *Budget
	Clock  func() time.Time // the process's, with its monotonic reading (time.Now)
	// Around runs a duty's pass by run, once: for those who time and trace it. It gives
	// back what run gave. nil: run alone.
	Around func(ctx context.Context, duty string, run func(context.Context) (worked int, err error)) (int, error)
	// Wait returns when d has passed by Clock, or early, with its error, when ctx
	// ends. Default: a timer.
	Wait func(ctx context.Context, d time.Duration) error
}

// Auditor runs the duties. Run and Once may not overlap in one value.
type Auditor struct {
	Deps
	cfg     Config
	duties  []duty
	ledger  *ledger
	stalls  *stalls
	guard   *guard
	monitor *witness.Monitor
	witness *witness.Witness // consulted before each delete
	del     *orphan.Deleter

	absorber absorb.Checker
	trimmer  *reap.Trimmer
	reaper   *reap.Reaper
	judge    *orphan.Judge
	sweeper  *orphan.Sweeper
	keys     keySchedule
	relay    *relayexpiry.Expirer // used only by the sweep duty

	versioning versioning
	expiring   lastingAlarm
	defective  lastingAlarm
	repairs    repairs
	cleaner    *cleaner.Cleaner
	receipts   *receipts.Checker

	appliedGrace atomic.Int64 // the read grace that applyShorterGrace last ran for
	deadChanged  atomic.Bool  // a dead-bytes record changed since Summary.Dead was read
	scanWanted   atomic.Bool  // scan for dead bytes even if no scan is due

	mu       sync.Mutex // failures, chains, ensured, looked, retained, expired, reviewed, met, told
	failures map[string]error
	chains   map[segment.Chain]pause
	ensured  time.Time
	looked   time.Time // of the absorb-check
	retained time.Time // of the retention
	expired  time.Time // of the retention rules
	reviewed time.Time // of the dead-bytes records
	met      map[catalog.MarkerRef]int
	told     map[string]bool // keys, and what else was told of; true: an object that is lost

	cleanedAt time.Time // of the last check of compacted topics; mu

	settleFailure error // the last one, which outlasts the pause of its chain; mu

	sessionRecorded atomic.Bool
	sessions        map[catalog.Duty]*dutySession // filled by wire

	outageSuspected chan struct{} // wakes watchOutages
}

// pause is a chain whose settle failed: it is left alone until then.
type pause struct {
	keptSlot bool // the failure stays reported, but the other slots are settled meanwhile
	fails    int
	until    time.Time
}

// New checks and wires all duties.
func New(d Deps, cfg Config) (*Auditor, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if d.ID == "" || d.Catalog == nil || d.Settler == nil || d.Logger == nil || d.Clock == nil || len(d.Classes) == 0 {
		return nil, errors.New("auditor: all Deps fields except Budget and Wait are required")
	}
	if d.Budget != nil && d.Budget.deps.ID != d.ID {
		return nil, fmt.Errorf("auditor: the budget belongs to auditor %q, not %q: each needs its own", d.Budget.deps.ID, d.ID)
	}
	if d.Wait == nil {
		d.Wait = wakeup.Wait
	}
	cfg = cfg.withDefaults()
	guard := &guard{cat: d.Catalog, classes: d.Classes, clock: d.Clock, log: d.Logger, ledger: newLedger()}
	del := orphan.NewDeleter(d.Classes)
	trims := savingProducers{d.Catalog, d.Classes, cfg.ProducerWindow}
	a := &Auditor{
		Deps: d, cfg: cfg, ledger: guard.ledger, del: del,
		guard: guard, monitor: witness.MonitorOf(d.Catalog, d.Classes),
		absorber: absorb.Checker{Catalog: checkingHeads{d.Catalog, d.Classes}, Classes: d.Classes, Concurrency: cfg.Concurrency},
		trimmer:  reap.NewTrimmer(trims, d.Classes, del, cfg.ConsumerHoldMax),
		reaper:   reap.New(d.Catalog, d.Classes, del, cfg.GCLeast),
		sweeper:  orphan.NewSweeper(d.Catalog, d.Classes, cfg.Sweep),
		failures: map[string]error{}, chains: map[segment.Chain]pause{}, met: map[catalog.MarkerRef]int{}, told: map[string]bool{},
	}
	a.outageSuspected = make(chan struct{}, 1)
	a.cleaner = a.newCleaner()
	a.receipts = a.newReceiptChecker()
	a.relay = relayexpiry.New(relayexpiry.Deps{Catalog: d.Catalog, Classes: d.Classes, Clock: d.Clock, StoreTime: a.storeTime, Delete: a.deleteRelayObjects})
	a.reaper.AfterProbes = a.recordProbes
	a.judge = orphan.NewJudge(delayingCatalog{d.Catalog, a}, d.Classes, del)
	a.witness = a.monitor.Witness
	del.Asking(a.witnessed, a.guard.still).Confirming(a.confirmDelete)
	a.duties = a.wire()
	a.stalls = newStalls(a.duties)
	return a, nil
}

// Summary is what was done so far.
func (a *Auditor) Summary() Summary {
	s := a.ledger.snapshot(a.Clock(), 2*a.cfg.BackoffMax)
	a.stalls.show(&s)
	s.Cleaning, s.Receipts = a.cleaner.Totals(), a.receipts.Totals()
	s.PartialReceipts = a.receipts.Partial()
	s.Lost = len(a.lostKeys())
	s.Versioned, s.Expiring = a.versioning.enabled.count(), a.expiring.count()
	s.Budget = a.Budget.summary()
	return s
}

// register renews the auditor's lease, by which budgets are shared. Safety does not
// rest on it.
func (a *Auditor) register(ctx context.Context) error {
	register := func(ctx context.Context) (int, error) { return a.Catalog.RegisterAuditor(ctx, a.ID, a.cfg.Lease) }
	if a.Budget != nil {
		register = a.Budget.Register
	}
	live, err := register(ctx)
	if err == nil {
		a.ledger.auditors(live)
	}
	return err
}

// duty is one kind of work. run does what is due now, once, and says how many
// items it got done.
type duty struct {
	name    catalog.Duty
	deletes bool // objects: the guard is asked before
	run     func(ctx context.Context) (worked int, err error)
}

// wire lists the duties in the order of the data's way.
func (a *Auditor) wire() []duty {
	a.sessions = map[catalog.Duty]*dutySession{}
	all := []duty{
		a.newDuty(catalog.DutyAbsorbCheck, false, a.runAbsorb),
		a.newDuty(catalog.DutySettle, false, a.runSettle),
		a.newDuty(catalog.DutyPackMerge, false, a.runRewrites(catalog.DutyPackMerge)),
		a.newDuty(catalog.DutyTailFill, false, a.runRewrites(catalog.DutyTailFill)),
		a.newDuty(cleaner.Duty, false, a.runClean),
		a.newDuty(catalog.DutyGC, false, a.runGC),
		a.newDuty(catalog.DutyTeardown, false, a.runTeardown),
		a.newDuty(catalog.DutyReclaim, false, a.runReclaim),
		a.newDuty(catalog.DutyTrimCheck, true, a.runTrim),
		a.newDuty(catalog.DutyReapCheck, true, a.runReap),
		a.newDuty(catalog.DutyOrphan, true, a.runOrphan),
		a.newDuty(catalog.DutySweep, true, a.runSweep),
	}
	if len(a.cfg.Duties) == 0 {
		return all
	}
	return slices.DeleteFunc(all, func(d duty) bool { return !slices.Contains(a.cfg.Duties, string(d.name)) })
}

// DutyNames are those of all duties, in the order of the data's way.
func DutyNames() []string { return dutyNames() }

func dutyNames() []string {
	return []string{
		string(catalog.DutyAbsorbCheck), string(catalog.DutySettle), string(catalog.DutyPackMerge), string(catalog.DutyTailFill),
		cleanDuty, string(catalog.DutyGC), string(catalog.DutyTeardown), string(catalog.DutyReclaim),
		string(catalog.DutyTrimCheck), string(catalog.DutyReapCheck), string(catalog.DutyOrphan), string(catalog.DutySweep),
	}
}

func known(duty string) bool { return slices.Contains(dutyNames(), duty) }
