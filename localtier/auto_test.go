package localtier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/selftest/livecopy"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const fleetLease = time.Minute

// fleet runs automatic writers in virtual time.
type fleet struct {
	*testing.T
	root   string
	cat    *memory.Catalog
	mem    *memstore.Driver
	top    catalog.Topology
	ahead  atomic.Int64   // of the catalog's clock
	probes assign.Network // of the next writer that starts

	mu      sync.Mutex
	members []*fleetWriter
}

type fleetWriter struct {
	*Writer
	dir                 string
	classes             objstore.Classes
	noCatalog, noBucket atomic.Bool
	onVerb              atomic.Pointer[func(verbs.Verb)]
}

func withFleet(t *testing.T, shards uint32, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, root: t.TempDir(), mem: memstore.New(memstore.Options{Mutable: func(string) bool { return true }})}
		f.cat = memory.New(memory.Options{Clock: func() time.Time { return time.Now().Add(time.Duration(f.ahead.Load())) }})
		_, err := f.cat.Init(t.Context(), uuid.New())
		noError(t, err)
		f.top, err = f.cat.EnsureTopology(t.Context(), catalog.Topology{
			Epoch: 1, Shards: shards, Class: segment.ClassStandard, Buckets: []string{"mem"}, Settle: true, State: catalog.TopologyOpen,
		})
		noError(t, err)
		defer func() {
			for _, w := range f.members {
				w.kill()
			}
		}()
		test(f)
	})
}

func (f *fleet) start(name string, change ...func(*Options)) *fleetWriter {
	f.Helper()
	w := &fleetWriter{dir: filepath.Join(f.root, name)}
	o := Options{
		Auto: true, Dir: w.dir, Address: name, Topology: f.top,
		Classes: objstore.Classes{string(segment.ClassStandard): {newStore(f.T, severable{f.mem, &w.noBucket})}},
		Config:  Config{LeaseTime: fleetLease, MinFreeDisk: -1, WAL: wal.Config{Preallocate: wal.PreallocateOff}},
		Catalog: verbs.Around(f.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if hook := w.onVerb.Load(); hook != nil {
				(*hook)(v)
			}
			if w.noCatalog.Load() {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		}),
	}
	for _, c := range change {
		c(&o)
	}
	w.classes = o.Classes
	var err error
	o.Network = f.probes
	w.Writer, err = Open(f.Context(), o)
	noError(f.T, err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.members = append(f.members, w)
	return w
}

// kill ends the writer without letting it reach the catalog or the bucket.
func (w *fleetWriter) kill() {
	w.noCatalog.Store(true)
	w.noBucket.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = w.Close(ctx) // reports the rows that it leaves behind
}

func (w *fleetWriter) put(ack Ack) error {
	_, err := w.Append(context.Background(), "s", []segment.Row{{Payload: []byte("row")}}, ack)
	return err
}

// after lets virtual time pass and compares the writers' shard counts, in ascending order.
func (f *fleet) after(d time.Duration, want string, writers ...*fleetWriter) {
	f.Helper()
	time.Sleep(d)
	var counts []int
	for _, w := range writers {
		counts = append(counts, len(w.Status()))
	}
	if slices.Sort(counts); fmt.Sprint(counts) != want {
		f.Fatalf("shard counts %v, want %s", counts, want)
	}
}

// expectRows flushes the writers and counts the rows in the log and in their quarantines.
func (f *fleet) expectRows(published, quarantined uint64, writers ...*fleetWriter) {
	f.Helper()
	var inLog, inQuarantine uint64
	for _, w := range writers {
		noError(f.T, w.Flush(f.Context()))
		list, err := ListQuarantine(f.Context(), w.dir)
		noError(f.T, err)
		for _, q := range list {
			if inQuarantine += q.Rows; !q.Judged {
				f.Errorf("%s cannot be salvaged", q.Dir)
			}
		}
	}
	rows, err := f.cat.Chains(f.Context())
	noError(f.T, err)
	for i := range rows {
		inLog += uint64(rows[i].NextSeq - 1)
	}
	if inLog != published || inQuarantine != quarantined {
		f.Fatalf("%d rows published and %d quarantined, want %d and %d", inLog, inQuarantine, published, quarantined)
	}
}

// produce appends to whichever writer has the stream, until ctx ends.
func (f *fleet) produce(ctx context.Context, stream string, ack Ack, acked *atomic.Uint64) {
	for refused := 0; pause(ctx, 300*time.Millisecond); refused++ {
		f.mu.Lock()
		writers := slices.Clone(f.members)
		f.mu.Unlock()
		for _, w := range writers {
			if _, err := w.Append(f.Context(), stream, []segment.Row{{}}, ack); err == nil {
				acked.Add(1)
				refused = 0
			} else if !errors.Is(err, ErrNotOwner) {
				f.Errorf("append: %v", err)
			}
		}
		if refused > 2 {
			f.Errorf("stream %s was refused %d times in a row", stream, refused)
		}
	}
}

func TestAutoScalesWithoutLoss(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		a := f.start("a")
		f.after(0, "[5]", a)
		ctx, stop := context.WithCancel(f.Context())
		var producers sync.WaitGroup
		var acked atomic.Uint64
		for i, ack := range []Ack{AckLocal, AckLocal, AckLocal, AckShared} {
			producers.Go(func() { f.produce(ctx, fmt.Sprint("s", i), ack, &acked) })
		}
		b := f.start("b")
		f.after(8*time.Second, "[2 3]", a, b)
		c := f.start("c")
		f.after(8*time.Second, "[1 2 2]", a, b, c)
		noError(f.T, a.Close(f.Context()))
		f.after(time.Second, "[2 3]", b, c)
		stop()
		producers.Wait()
		f.expectRows(acked.Load(), 0, a, b, c)
		if left, err := filepath.Glob(filepath.Join(a.dir, "*", "*")); err != nil || len(left) > 0 {
			f.Errorf("files left after the handover: %v, %v", left, err)
		}
	})
}

// withStandby starts the owner of the only shard and a standby, and appends one row.
func withStandby(t *testing.T, name string, ack Ack, test func(f *fleet, owner, standby *fleetWriter)) {
	t.Run(name, func(t *testing.T) {
		withFleet(t, 1, func(f *fleet) {
			owner, standby := f.start("a"), f.start("b")
			f.after(5*time.Second, "[0]", standby)
			noError(f.T, standby.Ready())
			noError(f.T, owner.put(ack))
			test(f, owner, standby)
		})
	})
}

func TestAutoFailover(t *testing.T) {
	withStandby(t, "shared rows, two takers", AckShared, func(f *fleet, a, b *fleetWriter) {
		c := f.start("c")
		a.kill()
		f.after(8*time.Second, "[0 0]", b, c)
		f.after(6*time.Second, "[0 1]", b, c)
		f.expectRows(1, 0, b, c, f.start("a"))
	})
	withStandby(t, "local rows, back in time", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.kill()
		f.ahead.Store(int64(time.Hour))
		f.after(fleetLease-10*time.Second, "[0]", b)
		f.expectRows(1, 0, f.start("a"), b)
	})
	withStandby(t, "local rows, back too late", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.kill()
		f.after(fleetLease, "[1]", b)
		f.expectRows(0, 1, f.start("a"), b)
	})
	withStandby(t, "local rows published long ago", AckLocal, func(f *fleet, a, b *fleetWriter) {
		time.Sleep(fleetLease + 5*time.Second)
		a.kill()
		f.after(14*time.Second, "[1]", b)
		f.expectRows(1, 0, b)
	})
	withStandby(t, "a restart keeps the backlog protected", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.kill()
		f.start("a", cutAt(StepBuilt)).kill()
		f.after(fleetLease/2, "[0]", b)
	})
	withStandby(t, "owner cut from the catalog", AckShared, func(f *fleet, a, b *fleetWriter) {
		a.noCatalog.Store(true)
		f.after(14*time.Second, "[1]", b)
		cut := a.put(AckLocal)
		a.noCatalog.Store(false)
		if back := a.put(AckLocal); !errors.Is(cut, catalog.ErrUnavailable) || back == nil {
			f.Errorf("local appends to the old owner returned %v and %v", cut, back)
		}
		f.after(5*time.Second, "[0]", a)
		noError(f.T, a.Ready())
		f.expectRows(1, 0, a, b)
	})
	withStandby(t, "a replaced owner gives no stale response", AckShared, func(f *fleet, a, b *fleetWriter) {
		send := func(w *fleetWriter, sequence uint64) error {
			_, err := w.AppendWith(f.Context(), "s", []segment.Row{{}}, AppendOptions{Producer: Producer{ID: "p", Sequence: sequence}, Ack: AckShared})
			return err
		}
		noError(f.T, send(a, 1))
		a.noCatalog.Store(true)
		f.after(14*time.Second, "[1]", b)
		noError(f.T, send(b, 2))
		if _, _, err := a.Local(f.Context(), "s"); !errors.Is(err, catalog.ErrUnavailable) {
			f.Errorf("read: %v", err)
		}
		a.auto.trust.heard.Extend(time.Now()) // as if the writer had frozen after routing the append
		a.noCatalog.Store(false)
		if err := send(a, 3); !errors.Is(err, ErrFenced) && !errors.Is(err, ErrNotOwner) {
			f.Errorf("append: %v", err)
		}
	})
	for _, verb := range []string{"Chain", "AcquireChain"} { // before and after the taker's claim
		withStandby(t, "first local append races "+verb, AckShared, func(f *fleet, a, b *fleetWriter) {
			result := make(chan error, 1)
			b.onVerb.Store(new(func(v verbs.Verb) {
				if v.Name == verb && a.noCatalog.Swap(false) {
					result <- a.put(AckLocal)
				}
			}))
			a.noCatalog.Store(true)
			if err := <-result; (err == nil) != (verb == "Chain") {
				f.Errorf("append: %v", err)
			} else if err == nil {
				f.after(5*time.Second, "[0]", b)
			} else {
				f.after(5*time.Second, "[1]", b)
			}
		})
	}
	for name, fault := range map[string]func(*Options){
		"fails before its fence": cutAt(StepAcquired),
		"has a full disk":        func(o *Options) { o.Config.MinFreeDisk = 1 << 60 },
	} {
		withStandby(t, "the first taker "+name, AckShared, func(f *fleet, a, b *fleetWriter) {
			f.start("a2", fault)
			a.kill()
			f.after(25*time.Second, "[1]", b)
		})
	}
}

// A catalog rollback can lose the record that a shard may hold local rows.
func TestAutoLocalFlagLost(t *testing.T) {
	loseFlag := func(f *fleet) {
		chain := segment.Chain{Epoch: 1}
		record, err := f.cat.GetState(f.Context(), assign.ClaimKey(chain))
		noError(f.T, err)
		claim := assign.ClaimOf(record)
		claim.Local = false
		_, err = f.cat.UpdateState(f.Context(), claim.Put(chain))
		noError(f.T, err)
	}
	withStandby(t, "a running owner restores it", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.noBucket.Store(true)
		loseFlag(f)
		time.Sleep(2 * assign.Heartbeat)
		a.kill()
		f.after(fleetLease/2, "[0]", b)
		f.expectRows(1, 0, f.start("a"), b)
	})
	withStandby(t, "a dead owner's rows stay salvageable", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.kill()
		loseFlag(f)
		f.after(14*time.Second, "[1]", b)
		f.expectRows(0, 1, f.start("a"), b)
	})
}

func cutAt(step Step) func(*Options) {
	return func(o *Options) {
		o.Cut = func(at Step) error {
			if at == step {
				return io.ErrClosedPipe
			}
			return nil
		}
	}
}

func TestAutoMovesNothing(t *testing.T) {
	for _, ack := range []Ack{AckLocal, AckShared} {
		withStandby(t, "catalog outage, "+string(ack), ack, func(f *fleet, a, b *fleetWriter) {
			a.noCatalog.Store(true)
			b.noCatalog.Store(true)
			time.Sleep(2 * fleetLease)
			b.noCatalog.Store(false)
			time.Sleep(15 * time.Second)
			a.noCatalog.Store(false)
			f.after(fleetLease, "[0]", b)
			f.expectRows(1, 0, a, b)
		})
	}
	withStandby(t, "a writer starts after a catalog outage", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.noCatalog.Store(true)
		b.kill()
		time.Sleep(2 * fleetLease)
		b = f.start("b")
		time.Sleep(15 * time.Second)
		a.noCatalog.Store(false)
		f.after(fleetLease, "[0]", b)
		f.expectRows(1, 0, a, b)
	})
	withStandby(t, "clock step", AckShared, func(f *fleet, _, b *fleetWriter) {
		f.ahead.Store(int64(time.Hour))
		f.after(3*time.Second, "[0]", b)
		if row, err := f.cat.Chain(f.Context(), segment.Chain{Epoch: 1}); err != nil || time.Until(row.LeaseEnd) < time.Hour {
			f.Errorf("the lease was not renewed: %v, %v", row.LeaseEnd, err)
		}
	})
	withStandby(t, "bucket outage", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.noBucket.Store(true)
		b.noBucket.Store(true)
		f.after(2*fleetLease, "[1]", a)
		a.kill()
		time.Sleep(2 * fleetLease)
		b.noBucket.Store(false)
		f.after(25*time.Second, "[0]", b)
		f.expectRows(1, 0, f.start("a"), b)
	})
	withStandby(t, "failed drain", AckLocal, func(f *fleet, a, b *fleetWriter) {
		a.noBucket.Store(true)
		if err := latency.Within(f.Context(), 5*time.Second, a.Close); !errors.Is(err, ErrUnpublished) {
			f.Errorf("close: %v", err)
		}
		f.after(fleetLease/2, "[0]", b)
		f.expectRows(1, 0, f.start("a"), b)
	})
	withStandby(t, "cloned disk", AckShared, func(f *fleet, a, b *fleetWriter) {
		synctest.Wait()
		noError(f.T, livecopy.Dir(filepath.Join(f.root, "clone"), a.dir))
		f.after(2*fleetLease, "[0 0]", b, f.start("clone"))
	})
	t.Run("flapping member", func(t *testing.T) {
		withFleet(t, 2, func(f *fleet) {
			a := f.start("a")
			for range 10 {
				b := f.start("b")
				f.after(1500*time.Millisecond, "[2]", a)
				b.kill()
			}
		})
	})
}

func TestAutoHandoverKilledAtEachStep(t *testing.T) {
	for step, finished := int64(1), false; !finished && !t.Failed(); step++ {
		withStandby(t, fmt.Sprint(step), AckLocal, func(f *fleet, a, b *fleetWriter) {
			var calls atomic.Int64
			a.onVerb.Store(new(func(v verbs.Verb) {
				if v.Mutates && calls.Add(1) == step {
					a.noCatalog.Store(true)
					a.noBucket.Store(true)
				}
			}))
			err := latency.Within(f.Context(), 10*time.Second, a.Close)
			if finished = calls.Load() < step; finished {
				noError(f.T, err)
			}
			time.Sleep(15 * time.Second)
			a = f.start("a")
			f.after(5*time.Second, "[0 1]", a, b)
			f.expectRows(1, 0, a, b)
		})
		finished = finished || step > 50 // -run may skip the subtests
	}
}

func TestAutoBesideStatic(t *testing.T) {
	static := func(n segment.Shard) func(*Options) {
		return func(o *Options) { o.Auto, o.Shards = false, []segment.Shard{n} }
	}
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.start("a", static(0)), f.start("b", static(1)), f.start("c")
		f.ahead.Store(int64(time.Hour))
		f.after(2*fleetLease, "[1]", c)
		a.kill()
		a = f.start("a")
		f.after(0, "[1]", a)
		noError(f.T, b.Close(f.Context()))
		f.after(18*time.Second, "[1 2]", a, c)
	})
}

// severable is a bucket that one writer can be cut off from.
type severable struct {
	objstore.Driver
	cut *atomic.Bool
}

func (d severable) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if d.cut.Load() {
		return objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Put(ctx, key, body, size, o)
}

func (d severable) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if d.cut.Load() {
		return nil, objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func TestAutoNoticesAReshardWithinAHeartbeat(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.start("a")
		_, err := f.cat.SetTopologyState(f.Context(), 1, catalog.TopologyOpen, catalog.TopologyClosing)
		noError(f.T, err)
		select {
		case <-a.Over():
		case <-time.After(2 * assign.Heartbeat):
			f.Error("the writer still holds its shard")
		}
	})
}
