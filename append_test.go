package strandline_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

func TestAppendAllocations(t *testing.T) {
	const limit = 20
	ctx, db, row := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1}), make([]byte, 1024)
	// Background jobs are counted too, so one quiet round is enough.
	for round := 1; ; round++ {
		got := testing.AllocsPerRun(100, func() {
			_, err := db.Append(ctx, "s", row)
			noError(t, err)
		})
		if got <= limit {
			t.Logf("%v allocations per append", got)
			return
		}
		if round == 20 {
			t.Fatalf("%v allocations per append, want at most %d", got, limit)
		}
	}
}

func TestAppendsDoNotEvictKeys(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	keyed := func() client.Appended {
		got, err := db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("x")}}, strandline.AppendOptions{Key: "k"})
		noError(t, err)
		return got
	}
	first := keyed()
	var g errgroup.Group
	g.SetLimit(500)
	for range segment.MaxProducers + 1 {
		g.Go(func() error {
			_, err := db.Append(ctx, "s", nil)
			return err
		})
	}
	noError(t, g.Wait())
	if again := keyed(); again != first {
		t.Errorf("the retry returned %+v, want %+v", again, first)
	}
}

// Each goroutine appends to all streams, so producers pass between goroutines and streams. Some
// appends are cancelled in flight, and Close interrupts the last ones.
func TestConcurrentAppendsAreStoredOnceAcrossReshards(t *testing.T) {
	if testing.Short() {
		t.Skip("a reshard takes several seconds")
	}
	t.Parallel()
	const streams, goroutines = 5, 16
	ctx, o := t.Context(), strandline.Options{Dir: t.TempDir(), Shards: 2}
	db := open(t, o)
	outcomes := make([]map[string]outcome, goroutines) // by payload
	var epoch atomic.Uint64
	var appending sync.WaitGroup
	defer appending.Wait()
	defer func() { noError(t, db.Close()) }()
	for g := range goroutines {
		outcomes[g] = map[string]outcome{}
		appending.Go(func() {
			for i := g; ; i++ {
				payload, limited, cancel := fmt.Sprint(g, "/", i), context.Background(), func() {}
				if i%7 == 0 {
					limited, cancel = context.WithTimeout(ctx, time.Duration(i%50)*20*time.Microsecond)
				}
				at, err := db.Append(limited, strconv.Itoa(i%streams), []byte(payload))
				cancel()
				outcomes[g][payload] = outcome{at, err}
				switch {
				case err == nil:
					epoch.Store(uint64(at.Epoch))
					time.Sleep(time.Millisecond)
				case errors.Is(err, strandline.ErrClosed):
					return
				case !errors.Is(err, context.DeadlineExceeded):
					t.Errorf("append %s: %v", payload, err)
				}
			}
		})
	}
	awaitEpoch := func(want uint64) {
		for deadline := time.Now().Add(2 * time.Minute); epoch.Load() != want; time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("no append reached epoch %d", want)
			}
		}
	}
	n, err := node.Open(ctx, node.Config{Dir: o.Dir}, node.ModeWrite)
	noError(t, err)
	defer func() { noError(t, n.Close()) }()
	for i, shards := range []uint32{3, 1} {
		awaitEpoch(uint64(i + 1))
		noError(t, (&node.Reshard{Node: n, Drain: time.Hour}).Run(ctx, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Shards = shards
			return top, nil
		}}))
	}
	awaitEpoch(3)
	noError(t, db.Close())
	appending.Wait()

	reopened, stored := open(t, o), map[string][]strandline.Row{}
	for stream := range streams {
		for row, err := range reopened.Rows(ctx, strconv.Itoa(stream), strandline.ReadOptions{}) {
			noError(t, err)
			stored[string(row.Payload)] = append(stored[string(row.Payload)], row)
		}
	}
	for _, ofGoroutine := range outcomes {
		for payload, result := range ofGoroutine {
			if !result.allows(stored[payload]) {
				t.Errorf("append %s returned %+v, and is stored as %+v", payload, result, stored[payload])
			}
		}
	}
}

// outcome is what an append of one row returned.
type outcome struct {
	At  client.Appended
	Err error
}

func (o outcome) allows(stored []strandline.Row) bool {
	switch {
	case o.Err == nil:
		return len(stored) == 1 && stored[0].Epoch == o.At.Epoch && stored[0].Seq == o.At.First
	case errors.Is(o.Err, client.ErrUnknown):
		return len(stored) <= 1
	}
	return len(stored) == 0
}

// BenchmarkAppend appends fsynced rows of 1 KiB to one shard, one per call.
func BenchmarkAppend(b *testing.B) {
	for _, producers := range []int{1, 16, 256} {
		b.Run(fmt.Sprint(producers), func(b *testing.B) {
			ctx, db := b.Context(), open(b, strandline.Options{Dir: b.TempDir(), Shards: 1})
			row := make([]byte, 1024)
			_, err := rand.Read(row)
			noError(b, err)
			var started atomic.Int64
			var group sync.WaitGroup
			b.ReportAllocs()
			b.ResetTimer()
			for range producers {
				group.Go(func() {
					for started.Add(1) <= int64(b.N) {
						if _, err := db.Append(ctx, "s", row); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			group.Wait()
			b.StopTimer()
		})
	}
}
