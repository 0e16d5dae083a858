package settle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// blockedGets counts GETs and blocks them until release is closed.
type blockedGets struct {
	objstore.Driver
	release chan struct{}
	gets    atomic.Int64
}

func (d *blockedGets) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	d.gets.Add(1)
	<-d.release
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func TestSmallSlotsAreFetchedConcurrently(t *testing.T) {
	segment.KeepCoders(16) // shared coders must be created outside the bubble
	const slots = 80
	for fetches, want := range map[int]int64{0: 32, 3: 3} {
		synctest.Test(t, func(t *testing.T) {
			x := quickParts(t)
			for range slots {
				x.slot(write{stream: "a", rows: 1, size: 20})
			}
			d := &blockedGets{Driver: x.mem, release: make(chan struct{})}
			go func() {
				synctest.Wait()
				if got := d.gets.Load(); got != want {
					t.Errorf("Fetches %d: %d GETs in flight, want %d", fetches, got, want)
				}
				close(d.release)
			}()
			rep := x.once(x.settlerOn(x.open(d), x.db, Config{SettleAge: -1, Fetches: fetches}))
			if rep.Resolved != slots || d.gets.Load() != slots || rep.Requests.Requests[objstore.OpPut] != 1 {
				t.Errorf("want one GET per slot and one PUT: %+v", rep)
			}
		})
	}
}

func TestLargeFetchesAreBoundedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := quickParts(t)
		d := &blockedGets{Driver: x.mem, release: make(chan struct{})}
		deps := x.deps(x.open(d), x.db)
		s := newSources(&deps, &Config{FetchBytes: DefaultFetchBytes})
		for id := range segment.ID(20) {
			must(t, s.add(&catalog.Ref{Key: segment.SlotKey(x.chain, id+1), Class: segment.ClassStandard, Stored: 8 << 20}, true))
		}
		ctx, cancel := context.WithCancel(t.Context())
		go s.fetchAll(ctx, 0)
		synctest.Wait()
		if got := d.gets.Load(); got != 8 {
			t.Errorf("%d GETs of 8 MiB in flight, want 64 MiB", got)
		}
		cancel()
		close(d.release)
		for _, src := range s.list {
			if _, err := s.await(t.Context(), src.key); err == nil {
				t.Errorf("%s: no error after cancellation", src.key)
			}
		}
	})
}

func TestLargeBatchesTakeTurns(t *testing.T) {
	segment.KeepCoders(16) // shared coders must be created outside the bubble
	synctest.Test(t, func(t *testing.T) {
		x := quickParts(t)
		s := x.settler(Config{SettleAge: -1, PackFan: 2})
		s.admission.largeRefs = 1
		must(t, s.admission.large.Acquire(t.Context(), wholeTurn)) // another large batch is running
		row := write{stream: "a", rows: 1, size: 20}
		for range 2 {
			x.slot(row)
			x.once(s) // small batches do not wait
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := s.RunMarker(ctx, x.taken(catalog.DutyPackMerge), "settler-1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a large merge did not wait: %v", err)
		}

		x.slot(row)
		x.slot(row)
		go func() {
			synctest.Wait()
			x.slot(row)
			s.admission.large.Release(wholeTurn)
		}()
		if rep := x.once(s); rep.Resolved != 3 {
			t.Errorf("the batch was not planned again after waiting: %+v", rep)
		}
		if !s.admission.large.TryAcquire(wholeTurn) {
			t.Error("the finished batch kept its turn")
		}
	})
}

// staleLastRun makes the last run of every commit conflict.
type staleLastRun struct{ catalog.Catalog }

func (c staleLastRun) CommitRewrite(ctx context.Context, r catalog.Rewrite) (catalog.Rewritten, error) {
	r.Runs = slices.Clone(r.Runs)
	r.Runs[len(r.Runs)-1].New.RowSum++
	return c.Catalog.CommitRewrite(ctx, r)
}

// SQLite writes a commit in groups of 500 runs.
func TestCommitOfManyStreamsIsAtomic(t *testing.T) {
	x := newTier(t)
	writes := make([]write, 501)
	for i := range writes {
		writes[i] = write{stream: fmt.Sprint("s", i), rows: 1, size: 20}
	}
	x.slot(writes...)
	rep := x.once(x.settlerOn(x.store, staleLastRun{x.db}, now()))
	if kinds := x.kinds(); len(rep.Failures) != len(writes) || kinds[catalog.RefPack] != 0 {
		t.Fatalf("%d failures and refs %v after a conflict", len(rep.Failures), kinds)
	}
	x.clock.advance(time.Minute)
	if rep := x.once(x.settler(now())); rep.Rows != uint64(len(writes)) || rep.Resolved != 1 {
		t.Errorf("%d rows moved, %d slots resolved", rep.Rows, rep.Resolved)
	}
}
