package settle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Deps are what a Settler works with. Clock, NewNonce and NewUUID have no
// defaults: a test pins them, cmd wires them.
type Deps struct {
	Catalog  catalog.Catalog
	Classes  objstore.Classes
	Clock    func() time.Time
	Logger   *slog.Logger
	NewNonce func() string       // names a job; never the same twice
	NewUUID  func() segment.UUID // identity of an output
	Budget   Budget              // nil: no bound
	// Trace begins a job, an output object, and returns the context that it runs under and
	// its end; nil: nothing is traced.
	Trace func(ctx context.Context, key string) (context.Context, func(Traced))
}

// Settler settles chains. It is safe for concurrent use; one chain is worked on by
// one caller at a time, whoever holds its lease.
type Settler struct {
	Deps
	cfg       Config
	admission *admission

	// compressing holds a token for each chunk that is being compressed. More than one per core would
	// gain nothing, and each takes some 10 MB.
	compressing chan struct{}
}

// New checks and wires.
func New(d Deps, cfg Config) (*Settler, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if d.Catalog == nil || d.Clock == nil || d.Logger == nil || d.NewNonce == nil || d.NewUUID == nil {
		return nil, errors.New("settle: all Deps fields are required")
	}
	if _, err := d.Classes.Set(string(segment.ClassStandard)); err != nil {
		return nil, fmt.Errorf("settle: outputs are of class %s: %w", segment.ClassStandard, err)
	}
	cfg = cfg.withDefaults()
	compressing := make(chan struct{}, runtime.GOMAXPROCS(0))
	return &Settler{Deps: d, cfg: cfg, admission: newAdmission(&cfg), compressing: compressing}, nil
}

// Failure is a member that was left out of its output.
type Failure struct {
	Stream string
	Err    error
}

// Report is what one batch did.
type Report struct {
	Idle        string // why nothing was done; empty if something was
	Slots       int    // in the batch
	Resolved    int    // whose duty is done
	Rows        uint64
	RawBytes    int64 // of the rows' frames
	StoredBytes int64 // of the outputs, footers included
	Through     int64 // bytes sent through this process
	ServerSide  int64 // bytes copied within the store
	Outputs     int
	Lost        int // outputs described from another job's object
	Failures    []Failure
	// Requests are those of the stores used, by operation, during the batch. Other
	// users of the same Stores at the same time are counted with it.
	Requests objstore.Counters
}

// RunOnce settles one batch of a chain as owner. It ends with Report.Idle where
// there was nothing to do: the caller runs it until then. Members that fail are in
// Report.Failures, their slots' markers postponed; an error is for a pass that
// could not go on (catalog away, lease lost, ctx ended), and the next one
// converges from wherever it stopped.
func (s *Settler) RunOnce(ctx context.Context, chain segment.Chain, owner string) (Report, error) {
	return s.runOnce(ctx, chain, owner, func() {})
}

// RunOverlapping is RunOnce that calls admitNext once the batch is planned, if it leaves enough
// memory to settle another chain meanwhile. It never does with less than DefaultFetchBytes.
// Otherwise the batch is limited to half of that.
func (s *Settler) RunOverlapping(ctx context.Context, chain segment.Chain, owner string, admitNext func()) (Report, error) {
	limited := *s
	if !s.admission.lowMemory {
		limited.cfg.BatchMax = min(s.cfg.BatchMax, DefaultFetchBytes/2)
	}
	return limited.runOnce(ctx, chain, owner, admitNext)
}

func (s *Settler) runOnce(ctx context.Context, chain segment.Chain, owner string, admitNext func()) (Report, error) {
	holder := catalog.Holder{Duty: catalog.DutySettle, ID: catalog.ChainID(chain), Owner: owner}
	// A look at the earliest slot costs an idle chain no write.
	if _, idle, err := s.look(ctx, chain, withoutRefs, holder); err != nil || idle != "" {
		return Report{Idle: idle}, err
	}
	lease := &lease{cat: s.Catalog, holder: holder, length: s.cfg.Lease, clock: s.Clock}
	if err := lease.take(ctx); err != nil {
		if errors.Is(err, errLeaseLost) {
			return Report{Idle: IdleLease}, nil
		}
		return Report{}, fmt.Errorf("settle %s: take the lease: %w", chain, err)
	}
	rep, err := s.batch(ctx, chain, lease, admitNext)
	// A crash before the release leaves the chain to nobody for one lease.
	return rep, errors.Join(err, lease.release(ctx))
}

// withoutRefs is the size of a window that only shows whether a chain is due.
const withoutRefs = math.MinInt64

// look reads a window and plans it.
func (s *Settler) look(ctx context.Context, chain segment.Chain, maxBytes int64, holder catalog.Holder) (batch, string, error) {
	w, err := s.Catalog.Window(ctx, chain, maxBytes)
	if err != nil {
		return batch{}, "", fmt.Errorf("settle %s: read the window: %w", chain, err)
	}
	b, idle := plan(&w, s.cfg, holder)
	return b, idle, nil
}

// batch runs one batch under the lease.
func (s *Settler) batch(ctx context.Context, chain segment.Chain, lease *lease, admitNext func()) (Report, error) {
	before := s.counters()
	deadline, trusted, err := s.jobDeadline(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("settle %s: read the safety margins: %w", chain, err)
	}
	var idle string
	b, done, err := s.admission.admit(ctx, lease, func() (b batch, err error) {
		planned := s.Clock()
		b, idle, err = s.look(ctx, chain, s.bound(deadline), lease.holder)
		b.planned, b.trusted = planned, trusted
		return b, err
	})
	if err != nil {
		return Report{}, err
	}
	defer done()
	if idle != "" {
		return Report{Idle: idle}, nil
	}
	if s.admission.isModerate(&b) {
		admitNext()
	}
	rep := Report{Slots: len(b.slots)}
	outs, err := s.move(ctx, b, deadline, lease)
	for _, o := range outs {
		rep.add(o)
	}
	if err == nil {
		s.keepDamaged(ctx, b.slots, outs)
		rep.Resolved, err = s.resolve(ctx, chain, b.slots, outs)
	}
	rep.Requests = s.counters().Sub(before)
	if err != nil {
		return rep, fmt.Errorf("settle %s: %w", chain, err)
	}
	s.Logger.Info("compacted a batch", "chain", chain.String(), "slots", rep.Slots, "resolved", rep.Resolved,
		"rows", rep.Rows, "raw_bytes", rep.RawBytes, "stored_bytes", rep.StoredBytes, "outputs", rep.Outputs,
		"members_failed", len(rep.Failures))
	return rep, nil
}

// jobDeadline is how long a job may take from its announce: half of the shortest
// grace that the judge may go by meanwhile.
// trusted is how long a plan needs no recheck.
func (s *Settler) jobDeadline(ctx context.Context) (deadline, trusted time.Duration, _ error) {
	settings, err := s.Catalog.Settings(ctx)
	if err != nil {
		return 0, 0, err
	}
	now, err := s.Catalog.Now(ctx)
	deadline = settings.OrphanGrace.Reading(now, catalog.DefaultOrphanGrace) / 2
	return deadline, min(deadline, settings.ReadGrace.Reading(now, catalog.DefaultReadGrace)), err
}

func (r *Report) add(o *outcome) {
	for _, ref := range o.moved {
		r.Rows += ref.Rows
		r.RawBytes += ref.Bytes
	}
	if len(o.moved) > 0 {
		r.Outputs++
		r.StoredBytes += o.size
	}
	if o.lost {
		r.Lost++
	}
	r.Through += o.through
	r.ServerSide += o.serverSide
	for _, f := range o.failed {
		r.Failures = append(r.Failures, Failure{f.member.stream, f.err})
	}
}

// counters sums the requests of every store of every class.
func (s *Settler) counters() objstore.Counters { return s.requests() }

func (s *Deps) requests() objstore.Counters {
	sum := objstore.Counters{Requests: map[objstore.Op]int64{}, Errors: map[objstore.Op]int64{}}
	seen := make(map[*objstore.Store]bool)
	for _, class := range slices.Sorted(maps.Keys(s.Classes)) {
		for _, store := range s.Classes[class] {
			if seen[store] {
				continue
			}
			seen[store] = true
			c := store.Counters()
			for op, n := range c.Requests {
				sum.Requests[op] += n
				sum.Errors[op] += c.Errors[op]
			}
			sum.BytesIn += c.BytesIn
			sum.BytesOut += c.BytesOut
			sum.BytesCopied += c.BytesCopied
		}
	}
	return sum
}
