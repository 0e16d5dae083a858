package localtier

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/segment"
)

func (n *network) require(least Ack) {
	_, err := n.cat.UpdateState(n.Context(), catalog.StateChange{Key: statetable.WitnessMinAck, Value: []byte(least), Expect: catalog.AnyVersion})
	noError(n.T, err)
}

func (n *network) crash(w *fleetWriter) {
	n.routes.Store("* "+w.opts.Address, refused)
	w.kill()
}

// withQuickPair runs an owner and a standby under a minimum acknowledgement.
func withQuickPair(t *testing.T, name string, test func(n *network, owner, standby *fleetWriter)) {
	withNetwork(t, name, 1, func(n *network) {
		n.require(AckShared)
		owner, standby := n.join("a"), n.join("b")
		n.after(5*time.Second, "[0]", standby)
		noError(n.T, owner.put(AckShared))
		test(n, owner, standby)
	})
}

// stallCatalog delays the writers' catalog calls until d has passed.
func stallCatalog(d time.Duration, writers ...*fleetWriter) {
	end := time.Now().Add(d)
	for _, w := range writers {
		w.onVerb.Store(new(func(verbs.Verb) { time.Sleep(time.Until(end)) }))
	}
}

// putLater starts an append, and returns its result.
func (w *fleetWriter) putLater() <-chan error {
	result := make(chan error, 1)
	go func() { result <- w.put(AckShared) }()
	return result
}

func TestQuickFailover(t *testing.T) {
	t.Parallel()
	withQuickPair(t, "crash", func(n *network, a, b *fleetWriter) {
		n.crash(a)
		n.after(2500*time.Millisecond, "[1]", b)
		noError(n.T, b.put(AckShared))
		n.expectRows(2, 0, b)
	})
	withQuickPair(t, "silent host", func(n *network, a, b *fleetWriter) {
		n.routes.Store("* a", "")
		a.kill()
		n.after(5*time.Second, "[1]", b)
	})
	withQuickPair(t, "crash during a catalog outage", func(n *network, a, b *fleetWriter) {
		b.noCatalog.Store(true)
		n.crash(a)
		time.Sleep(8 * time.Second)
		b.noCatalog.Store(false)
		n.after(2500*time.Millisecond, "[1]", b)
	})
	withQuickPair(t, "it responds but has lost the catalog", func(n *network, a, b *fleetWriter) {
		a.noCatalog.Store(true)
		n.after(9*time.Second, "[0]", b)
		n.after(3*time.Second, "[1]", b)
	})
	withQuickPair(t, "it alone does not reconnect after an outage", func(n *network, a, b *fleetWriter) {
		a.noCatalog.Store(true)
		stallCatalog(8*time.Second, b)
		n.after((8+14)*time.Second, "[1]", b)
	})
	withQuickPair(t, "it has lost the bucket", func(n *network, a, b *fleetWriter) {
		a.noBucket.Store(true)
		result, monitor := a.putLater(), a.auto.prober.Isolation
		earlier := monitor.Serving()
		n.after(10*time.Second, "[1]", b)
		if earlier.Err() == nil || monitor.Serving().Err() != nil {
			n.Error("it must end the earlier requests, and accept new ones")
		}
		if err := <-result; !errors.Is(err, ErrFenced) {
			n.Errorf("the waiting append ended with %v", err)
		}
		noError(n.T, b.put(AckShared))
	})
	withQuickPair(t, "it has lost the bucket but can mirror", func(n *network, a, b *fleetWriter) {
		noError(n.T, a.opts.mirror.Enable(n.Context()))
		n.require(AckMirrored)
		time.Sleep(15 * time.Second)
		noError(n.T, a.put(AckMirrored)) // opens the gate
		noError(n.T, a.put(AckMirrored)) // creates the key
		noError(n.T, a.Flush(n.Context()))
		a.noBucket.Store(true)
		noError(n.T, a.put(AckMirrored))
		n.after(25*time.Second, "[1]", b)
		n.expectRows(4, 0, b)
	})
	withQuickPair(t, "it loses the bucket during a catalog outage", func(n *network, a, b *fleetWriter) {
		a.noBucket.Store(true)
		result := a.putLater()
		stallCatalog(6*time.Second, a, b)
		n.after(18*time.Second, "[1]", b)
		<-result
	})
	withQuickPair(t, "its disk is full", func(n *network, a, b *fleetWriter) {
		a.kill()
		n.after(time.Second, "[1]", n.join("a", func(o *Options) { o.Config.MinFreeDisk = 1 << 60 }))
		n.after(10*time.Second, "[1]", b)
	})
	withNetwork(t, "local rows wait for their disk", 1, func(n *network) {
		a, b := n.join("a"), n.join("b")
		noError(n.T, a.put(AckLocal))
		n.require(AckShared)
		time.Sleep(15 * time.Second)
		if !a.auto.trust.quick.Load() {
			n.Fatal("the writer has not noticed the minimum")
		}
		n.crash(a)
		n.after(30*time.Second, "[0]", b)
	})
	withNetwork(t, "no minimum", 1, func(n *network) {
		a, b := n.join("a"), n.join("b")
		time.Sleep(5 * time.Second)
		n.crash(a)
		n.after(8*time.Second, "[0]", b)
	})
}

func TestNoFalseQuickFailover(t *testing.T) {
	t.Parallel()
	withQuickPair(t, "stalls", func(n *network, a, b *fleetWriter) {
		for _, stalled := range [][]*fleetWriter{{a}, {b}, {a, b}} {
			for _, d := range []time.Duration{time.Second, 3 * time.Second} {
				stallCatalog(d, stalled...)
				n.after(d+1100*time.Millisecond, "[0]", b)
			}
		}
	})
	withQuickPair(t, "probes never work", func(n *network, a, b *fleetWriter) {
		n.routes.Store("* a", refused)
		n.routes.Store("* b", refused)
		time.Sleep(30 * time.Second)
		stallCatalog(3*time.Second, a)
		if time.Sleep(5 * time.Second); b.Assignment().Failovers != 0 {
			n.Errorf("%+v", b.Assignment())
		}
	})
	withQuickPair(t, "all lose the catalog", func(n *network, a, b *fleetWriter) {
		stallCatalog(30*time.Second, b)
		stallCatalog(30*time.Second+2*catalogTimeout, a)
		n.after(time.Minute, "[0]", b)
	})
	withQuickPair(t, "all lose the bucket", func(n *network, a, b *fleetWriter) {
		for _, outage := range []time.Duration{3 * time.Second, 6 * time.Second, 40 * time.Second} {
			a.noBucket.Store(true)
			b.noBucket.Store(true)
			result := a.putLater()
			time.Sleep(outage)
			b.noBucket.Store(false)
			time.Sleep(time.Second)
			a.noBucket.Store(false)
			noError(n.T, <-result)
			n.after(5*time.Second, "[0]", b)
		}
	})
	withQuickPair(t, "the owner regains the bucket last", func(n *network, a, b *fleetWriter) {
		a.noBucket.Store(true)
		b.noBucket.Store(true)
		result := a.putLater()
		time.Sleep(20 * time.Second)
		b.noBucket.Store(false)
		n.after(15*time.Second, "[0]", b)
		a.noBucket.Store(false)
		noError(n.T, <-result)
	})
	withQuickPair(t, "a brief catalog outage fails no read", func(n *network, a, _ *fleetWriter) {
		a.noCatalog.Store(true)
		time.AfterFunc(3*time.Second, func() { a.noCatalog.Store(false) })
		time.Sleep(2 * time.Second)
		_, _, err := a.Local(n.Context(), "s")
		noError(n.T, err)
	})
}

// The owner sends one more heartbeat between the taker's decision and its claim, and is then cut off.
func TestTakerWaitsUntilTheOwnerStopsServing(t *testing.T) {
	t.Parallel()
	for name, quick := range map[string]bool{"quick": true, "slow": false} {
		withNetwork(t, name, 1, func(n *network) {
			if quick {
				n.require(AckShared)
			}
			a := n.join("a")
			var revive sync.Once
			var revived atomic.Bool
			b := n.join("b", func(o *Options) {
				o.Catalog = beforeClaim{o.Catalog, func() {
					revive.Do(func() {
						a.noCatalog.Store(false)
						time.Sleep(time.Second)
						a.noCatalog.Store(true)
						revived.Store(a.auto.trust.good())
					})
				}}
			})
			time.Sleep(5 * time.Second)
			n.routes.Store("* a", refused)
			a.noCatalog.Store(true)
			for b.Term(0) == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			noError(n.T, b.put(AckShared))
			if _, next, err := a.Local(n.Context(), "s"); err == nil || !revived.Load() {
				n.Errorf("the old owner returned the end %d and %v after its successor's append; revived: %t", next, err, revived.Load())
			}
		})
	}
}

type beforeClaim struct {
	catalog.Catalog
	hook func()
}

func (c beforeClaim) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if changes[0].Key == assign.ClaimKey(segment.Chain{Epoch: 1}) {
		c.hook()
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

func TestFailingWriterWaitsForItsShards(t *testing.T) {
	t.Parallel()
	withNetwork(t, "crash loop", 2, func(n *network) {
		n.require(AckShared)
		a, wins := n.join("a"), 0
		for range 6 {
			n.routes.Clear()
			b := n.join("b")
			time.Sleep(10 * time.Second)
			wins += len(b.Status())
			n.crash(b)
			n.after(4*time.Second, "[2]", a)
		}
		if wins != 3 {
			n.Errorf("it got a shard in %d of 6 runs, want 3", wins)
		}
		n.routes.Clear()
		n.after(20*time.Second, "[1 1]", a, n.join("b"))
	})
	withNetwork(t, "another writer fails", 3, func(n *network) {
		n.require(AckShared)
		a, c := n.join("a"), n.join("c")
		for range 3 {
			b := n.join("b")
			n.after(10*time.Second, "[1 1 1]", a, b, c)
			n.crash(b)
			time.Sleep(4 * time.Second)
			n.routes.Clear()
		}
		b := n.join("b")
		time.Sleep(3 * time.Second)
		n.crash(c)
		n.after(4*time.Second, "[3]", a)
		n.crash(a)
		n.after(4*time.Second, "[3]", b)
	})
}

func TestShardsAreBalancedByPartitions(t *testing.T) {
	t.Parallel()
	withNetwork(t, "topics appear later", 4, func(n *network) {
		a, b := n.join("a"), n.join("b")
		n.after(10*time.Second, "[2 2]", a, b)
		n.weights.Store(&[]int{10, 10, 2, 2})
		handovers := func() int64 { return a.Assignment().Handovers + b.Assignment().Handovers }
		if time.Sleep(50 * time.Second); handovers() != 2 {
			n.Errorf("%d handovers within a minute of a change", handovers()-2)
		}
		n.after(3*time.Minute, "[2 2]", a, b)
		if together := (a.Term(0) == 0) == (a.Term(1) == 0); together || handovers() != 4 {
			n.Errorf("%d handovers; the heavy shards are together: %t", handovers(), together)
		}
	})
}

func TestPartOfAnAppendMeetsTheMinimum(t *testing.T) {
	t.Parallel()
	withNetwork(t, "the disk fills between two frames", 1, func(n *network) {
		n.require(AckShared)
		disk := &narrowFS{FS: osFS()}
		disk.left.Store(15 << 20)
		a := n.join("a", func(o *Options) { o.Config.WAL.FS, o.Config.WAL.SegmentBytes = disk, segment.MinSegmentBytes })
		a.noBucket.Store(true)
		time.AfterFunc(5*time.Second, func() {
			disk.left.Store(1 << 30)
			a.noBucket.Store(false)
		})
		row := segment.Row{Payload: make([]byte, 10<<20)}
		_, err := a.Append(n.Context(), "s", []segment.Row{row, row}, AckShared)
		if published := a.shard(0).ChainRow().NextSeq - 1; !errors.Is(err, ErrPartial) || published != 1 {
			n.Errorf("%d rows were published when the append returned %v", published, err)
		}
	})
}
