package localtier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/selftest/livecopy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var firstChain = segment.Chain{Epoch: 1}

// separateCatalog is a writer's connection to a database that can hang, and that can be slow to absorb.
type separateCatalog struct {
	frozen     atomic.Bool
	absorbTime atomic.Int64
}

func (c *separateCatalog) connect(o *Options) {
	o.Catalog = memory.Separate(verbs.Around(o.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		for waited := 0; c.frozen.Load(); waited++ {
			if waited == 150 || !pause(ctx, 100*time.Millisecond) {
				return catalog.ErrUnavailable
			}
		}
		if d := time.Duration(c.absorbTime.Load()); v.Name == "AbsorbSlot" && d > 0 {
			pause(ctx, d)
		}
		return do(ctx)
	}))
}

func separately(o *Options) { new(separateCatalog).connect(o) }

// withOutages runs a deployment of one shard at the newest format level, with mirroring.
func withOutages(t *testing.T, test func(*fleet)) {
	withFleet(t, 1, func(f *fleet) {
		noError(f.T, formatlevel.Initialize(f.Context(), f.cat))
		noError(f.T, f.cat.Mirror().Enable(f.Context()))
		test(f)
	})
}

// putWithin appends a row to a stream, with the patience of a producer that must not pause.
func (w *fleetWriter) putWithin(stream string, ack Ack) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_, err := w.Append(ctx, stream, []segment.Row{{Payload: []byte("row")}}, ack)
	return err
}

// putFor appends to new streams for a while, and returns the number of rows.
func (f *fleet) putFor(w *fleetWriter, d time.Duration, ack Ack) (rows uint64) {
	f.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); rows++ {
		noError(f.T, w.putWithin(fmt.Sprint("s", rows), ack))
		time.Sleep(200 * time.Millisecond)
	}
	return rows
}

func (f *fleet) chainRow() catalog.ChainRow {
	row, err := f.cat.Chain(f.Context(), firstChain)
	noError(f.T, err)
	return row
}

func TestAppendsContinueWithoutTheCatalog(t *testing.T) {
	for _, ack := range []Ack{AckMirrored, AckShared} {
		for _, fault := range []string{"refusing", "frozen"} {
			for _, earlier := range []time.Duration{0, time.Second} {
				t.Run(fmt.Sprintf("%s/%s/appends for %v before", ack, fault, earlier), func(t *testing.T) {
					withOutages(t, func(f *fleet) {
						var db separateCatalog
						a := f.start("a", db.connect)
						down := map[string]*atomic.Bool{"refusing": &a.noCatalog, "frozen": &db.frozen}[fault]
						rows := f.putFor(a, earlier, ack)
						down.Store(true)
						rows += f.putFor(a, fleetLease/2, ack)
						noError(f.T, a.Ready())
						if st := a.Status()[0]; st.StoredSlots < 2 || !st.OutlastsOutage {
							f.Errorf("got the status %+v, want stored slots", st)
						}
						down.Store(false)
						rows += f.putFor(a, 15*time.Second, ack)
						before := a.Status()[0]
						rows += f.putFor(a, time.Second, AckMirrored)
						if st := a.Status()[0]; st.StoredSlots > 0 || st.MirrorFallbacks != before.MirrorFallbacks {
							f.Errorf("got the status %+v, want the mirror in use again", st)
						}
						f.expectRows(rows, 0, a)
					})
				})
			}
		}
	}
}

func TestALongOutageLeavesFewSlots(t *testing.T) {
	withOutages(t, func(f *fleet) {
		a := f.start("a", separately, func(o *Options) { o.Config.LeaseTime = 5 * time.Minute })
		a.noCatalog.Store(true)
		f.putFor(a, 3*time.Minute, AckMirrored)
		if stored := a.Status()[0].StoredSlots; stored > 240 {
			f.Errorf("%d slots wait for the catalog", stored)
		}
	})
}

func TestNoSlotIsStoredBeforeTheUpgrade(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.start("a", separately)
		a.noCatalog.Store(true)
		if err := a.putWithin("s", AckShared); err == nil {
			f.Error("an append was acknowledged, which readers of the previous release would omit")
		}
		a.noCatalog.Store(false)
		noError(f.T, formatlevel.Initialize(f.Context(), f.cat))
		time.Sleep(2 * witnessEvery)
		a.noCatalog.Store(true)
		noError(f.T, a.putWithin("s", AckShared))
	})
}

func TestOnlyAppendsRelyOnStoredSlots(t *testing.T) {
	withOutages(t, func(f *fleet) {
		var db separateCatalog
		a := f.start("a", db.connect)
		db.absorbTime.Store(int64(time.Minute))
		noError(f.T, a.putWithin("s", AckShared))
		if _, next, err := a.LocalShard(f.Context(), 0); err != nil || next != 2 {
			f.Errorf("the owner's rows end before %d (%v), want it to serve the stored row", next, err)
		}
		ctx, cancel := context.WithTimeout(f.Context(), 10*time.Second)
		defer cancel()
		if err := a.Flush(ctx); !errors.Is(err, context.DeadlineExceeded) {
			f.Errorf("a flush returned %v before the absorb", err)
		}
	})
}

func TestStoringEndsWithTheLease(t *testing.T) {
	withOutages(t, func(f *fleet) {
		a := f.start("a", separately)
		a.noCatalog.Store(true)
		rows := f.putFor(a, 10*time.Second, AckMirrored)
		time.Sleep(fleetLease)
		if err := a.putWithin("s", AckMirrored); !errors.Is(err, ErrLeaseLost) || a.Ready() == nil {
			f.Errorf("an append returned %v, and readiness %v", err, a.Ready())
		}
		// An auditor is first to reach the database.
		_, err := absorb.Checker{Catalog: f.cat, Classes: a.classes}.RunOnce(f.Context())
		noError(f.T, err)
		a.noCatalog.Store(false)
		time.Sleep(10 * time.Second)
		f.expectRows(rows+f.putFor(a, time.Second, AckMirrored), 0, a)
	})
}

func TestASlowCatalogCatchesUp(t *testing.T) {
	for _, absorbTime := range []time.Duration{600 * time.Millisecond, time.Second, 1200 * time.Millisecond} { // slower than slots can be stored
		withOutages(t, func(f *fleet) {
			var db separateCatalog
			a := f.start("a", db.connect)
			a.noCatalog.Store(true)
			rows := f.putFor(a, 10*time.Second, AckShared)
			db.absorbTime.Store(int64(absorbTime))
			a.noCatalog.Store(false)
			rows += f.putFor(a, time.Minute, AckShared)
			if stored := a.Status()[0].StoredSlots; stored > 1 {
				f.Errorf("with absorbs of %v, %d slots are still waiting", absorbTime, stored)
			}
			f.expectRows(rows, 0, a)
		})
	}
}

// The successor's requests are so slow that it would lose every race for the fence.
func TestAStoringOwnerYieldsToItsSuccessor(t *testing.T) {
	withOutages(t, func(f *fleet) {
		a := f.start("a", separately)
		var slotPuts atomic.Int64
		b := f.start("b", separately, func(o *Options) {
			o.Classes[string(segment.ClassStandard)][0] = newStore(f.T, faultstore.Wrap(f.mem, func(c faultstore.Call) (fault faultstore.Fault) {
				if key, err := segment.ParseKey(c.Key); c.Op == objstore.OpPut && err == nil && key.Kind == segment.KeySlot {
					slotPuts.Add(1)
					fault.Before = func() { time.Sleep(time.Second) }
				}
				return fault
			}))
		})
		f.after(5*time.Second, "[0]", b)
		a.noCatalog.Store(true)
		var acked uint64
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			if a.putWithin("s", AckMirrored) == nil {
				acked++
			}
		}
		if row := f.chainRow(); len(b.Status()) != 1 || slotPuts.Load() == 0 || slotPuts.Load() > 4 || acked == 0 || uint64(row.NextSeq-1) < acked {
			f.Errorf("the successor has %d shards after %d uploads; %d rows were acknowledged, and the chain is %+v", len(b.Status()), slotPuts.Load(), acked, row)
		}
	})
}

// The fence was deleted while the owner was frozen, so its upload finds the position free.
func TestARecreatedSlotIsNotAcknowledged(t *testing.T) {
	withOutages(t, func(f *fleet) {
		a, b := f.start("a", separately), f.start("b", separately)
		f.after(5*time.Second, "[0]", b)
		noError(f.T, a.putWithin("s", AckShared))
		fence := f.chainRow().AbsorbedEnd
		a.noCatalog.Store(true)
		f.after(14*time.Second, "[1]", b)
		row, store := f.chainRow(), b.classes[string(segment.ClassStandard)].First()
		head, err := segment.EncodeHead(&segment.Head{
			Epoch: 1, Term: row.Term, AbsorbedEnd: row.AbsorbedEnd, NextSeq: row.NextSeq, LastUUID: row.LastUUID, Condemned: fence + 1, Trimmed: 1,
		})
		noError(f.T, err)
		_, err = store.PutOnce(f.Context(), segment.HeadKey(firstChain), head, nil)
		noError(f.T, err)
		_, err = store.Delete(f.Context(), []string{segment.SlotKey(firstChain, fence)})
		noError(f.T, err)
		for range 6 { // also past the time for which a segment is left open
			if a.putWithin("s", AckShared) == nil {
				f.Fatal("a row was acknowledged that is not in the chain")
			}
		}
		if _, err := store.Head(f.Context(), segment.SlotKey(firstChain, fence+1)); !errors.Is(err, objstore.ErrNotFound) {
			f.Errorf("the replaced owner has uploaded a further slot (%v)", err)
		}
	})
}

func TestACopiedDiskServesNothingBeforeItsOwnSlot(t *testing.T) {
	withOutages(t, func(f *fleet) {
		static := func(o *Options) { o.Auto = false }
		a := f.start("a", separately, static)
		noError(f.T, a.putWithin("s", AckShared))
		time.Sleep(time.Second)
		noError(f.T, livecopy.Dir(filepath.Join(f.root, "clone"), a.dir))
		a.noCatalog.Store(true)
		release := make(chan struct{})
		clone := f.start("clone", separately, static, func(o *Options) {
			o.Cut = func(step Step) error {
				if step == StepBuilt {
					<-release
				}
				return nil
			}
		})
		unblock := sync.OnceFunc(func() { close(release) })
		defer unblock()
		noError(f.T, a.putWithin("s", AckShared))
		if _, next, err := clone.LocalShard(f.Context(), 0); !errors.Is(err, catalog.ErrUnavailable) {
			f.Errorf("the copy serves rows before %d (%v), although the original has acknowledged row 2", next, err)
		}
		if _, _, err := clone.pausePrefixes(f.Context(), []string{""}); !errors.Is(err, catalog.ErrUnavailable) {
			f.Errorf("the pause for a prefix delete returned %v", err)
		}
		unblock()
		f.Log(clone.Close(f.Context()))
		if clean, err := stranded.CleanTerms(f.Context(), f.cat, firstChain); err != nil || len(clean) > 0 {
			f.Errorf("got the clean terms %v (%v), which would let reads and deletes miss the stored row", clean, err)
		}
	})
}

func TestARestartOnAFullDiskServesReads(t *testing.T) {
	withOutages(t, func(f *fleet) {
		disk := powercut.New()
		onDisk := func(o *Options) { o.Auto, o.Config.WAL.FS = false, disk }
		a := f.start("a", separately, onDisk)
		noError(f.T, a.putWithin("s", AckShared))
		noError(f.T, a.Close(f.Context()))
		disk.KeepFull()
		a = f.start("a", separately, onDisk)
		if _, next, err := a.LocalShard(f.Context(), 0); err != nil || next != 2 || !a.shard(0).ownSlot.missing() {
			f.Errorf("got rows before %d and %v, want them served without a slot of the term", next, err)
		}
		disk.SetFree(-1)
		time.Sleep(2 * pressureLook)
		if row := f.chainRow(); row.LastTerm != row.Term {
			f.Errorf("the chain has no slot of the term after space was freed: %+v", row)
		}
	})
}

func TestAFencedShardIsNoOutage(t *testing.T) {
	withOutages(t, func(f *fleet) {
		static := func(o *Options) { o.Auto, o.Steal = false, true }
		a := f.start("a", separately, static)
		a.noCatalog.Store(true)
		f.putFor(a, 5*time.Second, AckShared)
		f.start("b", separately, static)
		a.noCatalog.Store(false)
		time.Sleep(30 * time.Second)
		if st := a.Status()[0]; st.State != StateFenced || st.StoredSlots > 0 || a.Outage() != nil || a.Topics().InOutage() {
			f.Errorf("got the outage %+v and the status %+v", a.Outage(), st)
		}
	})
}

func TestStoredSlotsSurviveTheirWriter(t *testing.T) {
	for _, next := range []string{"a", "b"} {
		t.Run("next owner "+next, func(t *testing.T) {
			withOutages(t, func(f *fleet) {
				a := f.start("a", separately)
				rows := f.putFor(a, time.Second, AckMirrored)
				a.noCatalog.Store(true)
				rows += f.putFor(a, 30*time.Second, AckMirrored)
				a.kill()
				w := f.start(next, separately)
				f.after(20*time.Second, "[1]", w)
				f.expectRows(rows, 0, w)
			})
		})
	}
}

// storeSlots leaves a dead owner's stored slots after the chain's end.
func (f *fleet) storeSlots(n int) {
	a := f.start("a", separately)
	a.noCatalog.Store(true)
	for range n {
		noError(f.T, a.putWithin("s", AckShared))
	}
	a.kill()
}

func (f *fleet) absorbAsOwner(driver objstore.Driver) (absorb.Report, error) {
	row, bucket := f.chainRow(), absorb.Bucket{Set: objstore.Set{newStore(f.T, driver)}, Class: segment.ClassStandard}
	return absorb.All(f.Context(), f.cat, bucket, firstChain, absorb.Caller{Owner: row.Owner, Term: row.Term})
}

func TestSlotsThatAreStoredDuringACatchUpAreNoRollback(t *testing.T) {
	withOutages(t, func(f *fleet) {
		f.storeSlots(2)
		done, err := f.absorbAsOwner(faultstore.Wrap(f.mem, func(c faultstore.Call) faultstore.Fault {
			if c.N == 1 { // as if both were uploaded just after this request
				return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrNotFound}
			}
			return faultstore.Fault{}
		}))
		if err != nil || done.Absorbed != 2 {
			f.Errorf("got %+v and %v", done, err)
		}
	})
}

func TestACorruptSlotBeforeStoredRowsIsNotVoided(t *testing.T) {
	withOutages(t, func(f *fleet) {
		f.storeSlots(2)
		first, store := f.chainRow().AbsorbedEnd, newStore(f.T, f.mem)
		key := segment.SlotKey(firstChain, first)
		_, err := store.Delete(f.Context(), []string{key})
		noError(f.T, err)
		_, err = store.PutOnce(f.Context(), key, make([]byte, 4096), nil)
		noError(f.T, err)
		if _, err := f.absorbAsOwner(f.mem); err == nil || !strings.Contains(err.Error(), key) || f.chainRow().AbsorbedEnd != first {
			f.Errorf("got %v and the chain %+v, want the position left for a restored object", err, f.chainRow())
		}
	})
}

func TestStoredFootersStayWithinTheirLimit(t *testing.T) {
	const streams, slots = maxKeptChunks / 4, 6
	withOutages(t, func(f *fleet) {
		a := f.start("a", separately)
		a.noCatalog.Store(true)
		batch := make([]StreamAppend, streams)
		for i := range batch {
			batch[i] = StreamAppend{Stream: fmt.Sprint("s", i), Rows: []segment.Row{{}}, Options: AppendOptions{Ack: AckShared}}
		}
		for range slots {
			a.AppendMany(f.Context(), batch)
			noError(f.T, batch[0].Err)
		}
		p := &a.shard(0).progress
		p.mu.Lock()
		kept := p.keptChunks
		p.mu.Unlock()
		a.noCatalog.Store(false)
		f.expectRows(streams*slots, 0, a)
		if kept == 0 || kept > maxKeptChunks || p.keptChunks != 0 || len(p.placed) > 0 {
			f.Errorf("kept %d chunks during the outage, and %d in %d slots after it", kept, p.keptChunks, len(p.placed))
		}
	})
}

func TestCatchingUpTakesFewRequests(t *testing.T) {
	withOutages(t, func(f *fleet) {
		var gets, absorbs atomic.Int64
		a := f.start("a", separately, func(o *Options) {
			o.Classes[string(segment.ClassStandard)][0] = newStore(f.T, faultstore.Wrap(f.mem, func(c faultstore.Call) (none faultstore.Fault) {
				if c.Op == objstore.OpGet {
					gets.Add(1)
				}
				return none
			}))
		})
		a.noCatalog.Store(true)
		f.putFor(a, 2*witnessEvery+time.Second, AckShared)
		stored := a.Status()[0].StoredSlots
		gets.Store(0)
		a.onVerb.Store(new(func(v verbs.Verb) {
			if v.Name == "AbsorbSlot" {
				absorbs.Add(1)
			}
		}))
		a.noCatalog.Store(false)
		noError(f.T, a.Flush(f.Context()))
		if stored < 20 || gets.Load() > 5 || absorbs.Load() > 3 {
			f.Errorf("absorbing %d stored slots took %d GETs and %d transactions", stored, gets.Load(), absorbs.Load())
		}
	})
}
