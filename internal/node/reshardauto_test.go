package node

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/logtest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(2 * closeConcurrency) // a coder made in one synctest bubble fails in the next
	m.Run()
}

const testDrain = time.Minute

// autoOwner is a deployment whose only shard belongs to an automatic writer. Time is virtual.
type autoOwner struct {
	*testing.T
	node   *Node
	writer *localtier.Writer
	drain  time.Duration
	// cut separates the writer from the catalog, and stuck only keeps it from releasing its shard.
	cut, stuck atomic.Bool
	// unaware keeps it from noticing that its epoch ends.
	unaware atomic.Bool
}

func (o *autoOwner) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func withAutoOwner(t *testing.T, name string, test func(*autoOwner)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &Node{Dir: t.TempDir(), Catalog: memory.New(memory.Options{}), Classes: storeNamed(t, "memory://")}
			o := &autoOwner{T: t, node: n, drain: testDrain}
			_, err := check.Ensure(t.Context(), n.Catalog, n.Classes)
			o.must(err)
			top, err := n.Bootstrap(t.Context(), 1)
			o.must(err)
			options := n.WriterOptions(top)
			options.Auto, options.Address = true, "a"
			options.Config = localtier.Config{MinFreeDisk: -1, WAL: wal.Config{Preallocate: wal.PreallocateOff}}
			options.Catalog = verbs.Around(n.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "ReleaseChain" && o.stuck.Load() {
					time.Sleep(3 * assign.DeadAfter)
				}
				hidden := v.Name == "Topologies" && o.unaware.Load()
				if o.cut.Load() || hidden {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			o.writer, err = localtier.Open(t.Context(), options)
			o.must(err)
			defer func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_ = o.writer.Close(ctx) // reports the takeover
			}()
			test(o)
		})
	})
}

func (o *autoOwner) put(ack localtier.Ack) error {
	_, err := o.writer.Append(o.Context(), "s", []segment.Row{{}}, ack)
	return err
}

// requireShared sets a minimum acknowledgement, and waits until the writer has adopted it.
func (o *autoOwner) requireShared() {
	minimum := catalog.StateChange{Key: statetable.WitnessMinAck, Value: []byte(localtier.AckShared), Expect: catalog.AnyVersion}
	_, err := o.node.Catalog.UpdateState(o.Context(), minimum)
	o.must(err)
	time.Sleep(15 * time.Second)
}

// reshard returns the virtual time that a reshard takes. before runs ahead of its catalog calls.
func (o *autoOwner) reshard(before func(verbs.Verb)) time.Duration {
	o.Helper()
	n := &Node{Classes: o.node.Classes, Catalog: verbs.Around(o.node.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if before != nil {
			before(v)
		}
		return do(ctx)
	})}
	began := time.Now()
	o.must((&Reshard{Node: n, Drain: o.drain}).Run(o.Context(), Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards++
		return top, nil
	}}))
	return time.Since(began)
}

func TestReshardWithSilentOwner(t *testing.T) {
	withAutoOwner(t, "shared rows cost one failover", func(o *autoOwner) {
		o.must(o.put(localtier.AckShared))
		o.cut.Store(true)
		if took := o.reshard(nil); took < assign.DeadAfter || took > assign.DeadAfter+time.Second {
			o.Errorf("took %v", took)
		}
	})
	withAutoOwner(t, "a minimum shortens the wait", func(o *autoOwner) {
		o.requireShared()
		o.cut.Store(true)
		if took := o.reshard(nil); took > assign.DeadAfter/2 {
			o.Errorf("took %v", took)
		}
	})
	withAutoOwner(t, "an owner that returns briefly serves no read afterwards", func(o *autoOwner) {
		o.must(o.put(localtier.AckShared))
		o.cut.Store(true)
		o.unaware.Store(true)
		var revived atomic.Bool
		began := time.Now()
		o.reshard(func(v verbs.Verb) {
			if v.Name == "Chain" && time.Since(began) >= assign.DeadAfter && !revived.Swap(true) {
				o.cut.Store(false)
				time.Sleep(assign.Heartbeat)
				o.cut.Store(true)
			}
		})
		if _, _, err := o.writer.Local(o.Context(), "s"); err == nil || !revived.Load() {
			o.Errorf("the old owner's read returned %v; revived: %t", err, revived.Load())
		}
	})
	withAutoOwner(t, "an owner that returns too late serves no read", func(o *autoOwner) {
		o.must(o.put(localtier.AckShared))
		o.cut.Store(true)
		o.unaware.Store(true)
		o.reshard(nil)
		o.cut.Store(false)
		time.Sleep(assign.Heartbeat)
		if _, next, err := o.writer.Local(o.Context(), "s"); err == nil {
			o.Errorf("the old owner returned the end %d", next)
		}
	})
	withAutoOwner(t, "local rows get the whole drain", func(o *autoOwner) {
		o.must(o.put(localtier.AckLocal))
		o.cut.Store(true)
		if took := o.reshard(nil); took < testDrain {
			o.Errorf("took %v", took)
		}
	})
	withAutoOwner(t, "a slow owner is not silent", func(o *autoOwner) {
		o.must(o.put(localtier.AckShared))
		o.stuck.Store(true)
		if took := o.reshard(nil); took < 3*assign.DeadAfter {
			o.Errorf("took %v", took)
		}
	})
	for verb, accepted := range map[string]bool{"Chain": true, "UpdateState": true, "AcquireChain": false} {
		withAutoOwner(t, "the first local append races "+verb, func(o *autoOwner) {
			o.must(o.put(localtier.AckShared))
			o.cut.Store(true)
			var raced, acked atomic.Bool
			began := time.Now()
			took := o.reshard(func(v verbs.Verb) {
				if v.Name == verb && time.Since(began) >= assign.DeadAfter && !raced.Swap(true) {
					o.cut.Store(false)
					acked.Store(o.put(localtier.AckLocal) == nil)
					o.cut.Store(true)
				}
			})
			if !raced.Load() || acked.Load() != accepted || (took >= testDrain) != accepted {
				o.Errorf("raced %t, acknowledged %t, took %v", raced.Load(), acked.Load(), took)
			}
		})
	}
}

func TestReshardReplacesRunningOwner(t *testing.T) {
	replace := func(o *autoOwner) time.Duration {
		o.must(o.put(localtier.AckShared))
		o.unaware.Store(true)
		took := o.reshard(func(v verbs.Verb) {
			if v.Name == "AcquireChain" {
				o.cut.Store(true)
			}
		})
		if _, next, err := o.writer.Local(o.Context(), "s"); err == nil {
			o.Errorf("the old owner returned the end %d", next)
		}
		return took
	}
	for _, drain := range []time.Duration{0, testDrain} {
		withAutoOwner(t, "after a drain of "+drain.String(), func(o *autoOwner) {
			o.drain = drain
			replace(o)
		})
	}
	withAutoOwner(t, "early with a minimum", func(o *autoOwner) {
		o.requireShared()
		if took := replace(o); took < assign.DeadAfter || took > assign.DeadAfter+assign.Trust {
			o.Errorf("took %v", took)
		}
	})
}

func TestWaitOpenWarnsOnlyWhenSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for wait, warns := range map[time.Duration]bool{slowReshard / 2: false, 2 * slowReshard: true} {
			log := logtest.New()
			n := &Node{Catalog: memory.New(memory.Options{}), Logger: slog.New(slog.NewTextHandler(log, nil))}
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			_, err := n.WaitOpen(ctx, 1)
			cancel()
			if err == nil || strings.Contains(log.String(), "level=WARN") != warns {
				t.Errorf("after %v: %v; log:\n%s", wait, err, log)
			}
		}
	})
}
