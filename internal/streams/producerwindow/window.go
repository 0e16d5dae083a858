package producerwindow

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/segment"
)

// Budget is the memory that the windows of a writer share.
type Budget struct {
	Limits
	kafka, native atomic.Int64 // entries
}

// NewBudget applies the defaults to l.
func NewBudget(l Limits) *Budget { return &Budget{Limits: l.WithDefaults()} }

// Delays reports whether a producer that would need a new entry has to wait. Nothing is ever forgotten to make space.
func (b *Budget) Delays(producer string) bool {
	if isKafka(producer) {
		return b.KafkaFull()
	}
	return b.NativeFull()
}

// KafkaFull reports whether Limits.Kafka is reached.
func (b *Budget) KafkaFull() bool { return b.kafka.Load() >= int64(b.Kafka) }

// NativeFull reports whether Limits.Native is reached.
func (b *Budget) NativeFull() bool { return b.native.Load() >= int64(b.Native) }

// crowded reports whether the memory will soon be needed.
func (b *Budget) crowded() bool {
	return b.kafka.Load() > int64(b.Kafka/2) || b.native.Load() > int64(b.Native/2)
}

// Ancestor is a closed chain. Its table includes its recent table, and is read-only.
type Ancestor struct {
	Chain segment.Chain
	Term  segment.Term
	Table *Table
}

// Epoch has the chains of an earlier epoch that can share streams with a shard.
type Epoch struct {
	Shards uint32
	Chains map[segment.Shard]*Ancestor
}

// Window is one owner's window of one shard. It is safe for concurrent use.
type Window struct {
	budget *Budget
	used   chan struct{}
	heard  atomic.Bool

	mu        sync.Mutex
	table     *Table
	ancestors []Epoch // newest first
	open      Open    // as of the last expiry, or the restore
	charged   struct{ kafka, native int64 }
	evicted   bool
	closed    bool

	clock  clock
	quiet  int // ticks since the last request
	swept  int // clock.served
	intact int // clock.elapsed since which no append is missing
}

// New returns an empty window.
func New(b *Budget) *Window {
	return &Window{budget: b, used: make(chan struct{}), table: &Table{}, intact: -windowTicks}
}

// Used is closed by the first call of Add.
func (w *Window) Used() <-chan struct{} { return w.used }

// Add takes an append that the recent table has evicted.
func (w *Window) Add(p segment.Producer, d segment.RowsDigest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.evicted {
		w.evicted = true
		close(w.used)
	}
	w.table.Put(&Append{p, d})
	w.charge()
}

// charge updates the budget after a change.
func (w *Window) charge() {
	if !w.closed {
		w.setCharge(int64(w.table.kafka.len), int64(w.table.native.len))
	}
}

func (w *Window) setCharge(kafka, native int64) {
	if kafka != w.charged.kafka {
		w.budget.kafka.Add(kafka - w.charged.kafka)
	}
	if native != w.charged.native {
		w.budget.native.Add(native - w.charged.native)
	}
	w.charged.kafka, w.charged.native = kafka, native
}

// Close gives the window's share of the budget back. Requests in flight can still use the window.
func (w *Window) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.setCharge(0, 0)
}

// Restored is what earlier owners remembered.
type Restored struct {
	Table     *Table
	Ancestors []Epoch
	// Open is needed if a table with ancestors has expired entries.
	Open Open
	// Incomplete means that appends within the window may be missing.
	Incomplete bool
}

// Restore adds what earlier owners remembered, and keeps r.Table. recent is the recent table with which this owner began.
func (w *Window) Restore(r Restored, recent []segment.Producer) {
	for i := range recent {
		r.Table.setOf(recent[i].ID).remove(recent[i].ID) // it would count twice
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r.Table.Merge(w.table)
	w.table, w.ancestors, w.open = r.Table, r.Ancestors, r.Open
	if r.Incomplete {
		w.intact = w.clock.elapsed
	}
	w.charge()
}

// Get returns the last append of a producer that is not in the recent table.
func (w *Window) Get(producer string) (Append, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.table.Get(producer)
}

// Inherited returns a producer's last append in the chains that held a stream before, or a nil chain.
func (w *Window) Inherited(stream, producer string) (*Ancestor, Append) {
	w.mu.Lock()
	defer w.mu.Unlock()
	newer, maybeOutdated := w.table, false
	for _, epoch := range w.ancestors {
		if !newer.NeedsAncestors() {
			break
		}
		maybeOutdated = maybeOutdated || newer.mayHaveForgotten(producer)
		chain := epoch.Chains[segment.ShardOf(stream, epoch.Shards)]
		last, found := chain.Table.Get(producer)
		if !found {
			newer = chain.Table
			continue
		}
		// A later batch would be in the same transaction, so no chain would have forgotten it.
		inTransaction := isKafka(producer) && w.open.has(last.Digest.Assigned)
		if maybeOutdated && !inTransaction {
			break
		}
		return chain, last
	}
	return nil, Append{}
}

// Found is an append in a closed chain.
type Found struct {
	Ancestor *Ancestor
	Last     Append
}

// AllInherited returns a producer's last append in each chain that held a stream before, even if it is outdated.
func (w *Window) AllInherited(stream, producer string) (all []Found) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, epoch := range w.ancestors {
		chain := epoch.Chains[segment.ShardOf(stream, epoch.Shards)]
		if last, found := chain.Table.Get(producer); found {
			all = append(all, Found{chain, last})
		}
	}
	return all
}

// Heard notes a request from an idempotent producer.
func (w *Window) Heard() {
	if !w.heard.Load() {
		w.heard.Store(true)
	}
}

// Tick advances the window's time, and reports whether Expire is due. published is the seq after the
// published rows. healthy means that the shard can acknowledge appends.
//
// Time stands still while no producer is heard, unless the memory will soon be needed, and while Expire
// is overdue, which means that the catalog is unreachable.
func (w *Window) Tick(published segment.Seq, healthy bool) (expire bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.quiet++; w.heard.Swap(false) {
		w.quiet = 0
	}
	inUse := w.quiet < quietTicks || w.budget.crowded()
	w.clock.tick(published, healthy && inUse && !w.expiryDue())
	return w.expiryDue()
}

func (w *Window) expiryDue() bool {
	holds := w.table.Len() > 0 || len(w.ancestors) > 0
	return holds && w.clock.served-w.swept >= sweepTicks
}

// Expire forgets the appends that are older than the window and in no open transaction.
func (w *Window) Expire(open Open) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.swept = w.clock.served
	horizon := w.clock.horizon()
	if horizon == 0 {
		return
	}
	w.open = open
	w.table.expire(horizon, open)
	if !w.ancestorsHave(open) {
		w.ancestors, w.table.alone = nil, true
	}
	w.charge()
}

func (w *Window) ancestorsHave(open Open) bool {
	for _, epoch := range w.ancestors {
		for _, chain := range epoch.Chains {
			if chain.Table.hasOpen(open) {
				return true
			}
		}
	}
	return false
}

// State describes a window.
type State struct {
	Entries int
	// Length is the age up to which every append is remembered, and at most Limits.Time.
	Length time.Duration
	// Inherits means that the window uses the tables of earlier epochs.
	Inherits bool
}

// State returns the window's current state.
func (w *Window) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	ticks := min(w.clock.elapsed-w.intact, windowTicks)
	return State{Entries: w.table.Len(), Length: w.budget.Time * time.Duration(ticks) / windowTicks, Inherits: len(w.ancestors) > 0}
}

// Encode returns a checkpoint, given a copy of the recent table with all appends before at. Appends
// continue meanwhile, so it may include later ones.
func (w *Window) Encode(at Position, recent Recent) []byte {
	const bucketsAtOnce = 16
	b := beginCheckpoint(w.State().Entries + len(recent.Producers))
	for from := 0; from < 1<<bucketBits; from += bucketsAtOnce {
		w.mu.Lock()
		b = w.table.appendBuckets(b, from, from+bucketsAtOnce)
		w.mu.Unlock()
	}
	recent.each(func(a *Append) {
		e := entryOf(a)
		b = appendEntry(b, &e, isKafka(a.ID))
	})
	// The header comes last, so that it accounts for whatever was forgotten meanwhile.
	w.mu.Lock()
	copy(b, w.table.header(at))
	w.mu.Unlock()
	return appendChecksum(b)
}
