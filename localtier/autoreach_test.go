package localtier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/server/isolation"
)

// refused is a route on which connections fail at once.
const refused = "refused"

// network connects the writers of a fleet. A writer's address and run are its name.
type network struct {
	*fleet
	routes  sync.Map        // "from to" or "* to": the run that responds, or "" if none does
	arrival *assign.Arrival // of the writer that joined last
	weights atomic.Pointer[[]int]
}

func withNetwork(t *testing.T, name string, shards uint32, test func(*network)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		withFleet(t, shards, func(f *fleet) { test(&network{fleet: f}) })
	})
}

func (n *network) join(name string, change ...func(*Options)) *fleetWriter {
	n.arrival = assign.NewArrival(name)
	monitor := isolation.NewMonitor(nil, slog.New(slog.DiscardHandler))
	n.probes = assign.Network{Run: name, Arrival: n.arrival, Isolation: monitor, Identify: func(ctx context.Context, address string) (string, error) {
		for _, from := range []string{name, "*"} {
			if run, ok := n.routes.Load(from + " " + address); ok && run == "" {
				<-ctx.Done()
				return "", ctx.Err()
			} else if ok && run == refused {
				return "", syscall.ECONNREFUSED
			} else if ok {
				return run.(string), nil
			}
		}
		return address, nil
	}, Partitions: func(uint32) []int { return *cmp.Or(n.weights.Load(), new([]int)) }}
	return n.start(name, change...)
}

func TestShardsMoveOnlyToReachableWriters(t *testing.T) {
	t.Parallel()
	for name, responds := range map[string]string{"nothing responds": "", "another writer responds": "a"} {
		withNetwork(t, name, 4, func(n *network) {
			n.routes.Store("* b", responds)
			a, b := n.join("a"), n.join("b")
			n.after(30*time.Second, "[0]", b)
			v, err := assign.Read(n.Context(), n.cat, 1)
			noError(n.T, err)
			if from, reason := v.Unreachable(b.auto.id); from != "a" || reason == "" {
				n.Errorf("unreachable from %q: %q", from, reason)
			}
			n.routes.Clear()
			n.after(10*time.Second, "[2 2]", a, b)
		})
	}
	withNetwork(t, "only the owner reaches it", 6, func(n *network) {
		a, b := n.join("a"), n.join("b")
		n.routes.Store("b c", "")
		c := n.join("c")
		n.after(30*time.Second, "[3 3]", a, b)
		noError(n.T, a.Close(n.Context()))
		n.after(5*time.Second, "[0]", c)
	})
	withNetwork(t, "it fails just before a shutdown", 2, func(n *network) {
		a, b, c := n.join("a"), n.join("b"), n.join("c")
		n.after(15*time.Second, "[1 1]", a, b)
		n.routes.Store("* c", "")
		noError(n.T, a.Close(n.Context()))
		n.after(time.Second, "[0 2]", b, c)
	})
	withNetwork(t, "a shutdown waits for the first probe", 2, func(n *network) {
		a, b := n.join("a"), n.join("b")
		noError(n.T, a.Close(n.Context()))
		if n.after(time.Second, "[2]", b); a.Assignment().Handovers != 2 {
			n.Errorf("%+v", a.Assignment())
		}
	})
	withNetwork(t, "failover", 4, func(n *network) {
		n.routes.Store("* c", "")
		a, b, c := n.join("a"), n.join("b"), n.join("c")
		n.after(15*time.Second, "[2 2]", a, b)
		a.kill()
		if n.after(15*time.Second, "[4]", b); c.Assignment().Failovers != 0 {
			n.Errorf("%+v", c.Assignment())
		}
		noError(n.T, b.Close(n.Context()))
		n.after(5*time.Second, "[4]", c) // nobody else is left
	})
	withNetwork(t, "the first writer is unreachable", 4, func(n *network) {
		n.routes.Store("* a", "")
		a := n.join("a")
		noError(n.T, a.put(AckLocal))
		b := n.join("b")
		n.after(20*time.Second, "[4]", b)
		n.expectRows(1, 0, a, b)
	})
}

// warningCounter counts the warnings that name --advertise.
type warningCounter struct{ atomic.Int64 }

func (c *warningCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("level=WARN")) && bytes.Contains(line, []byte("--advertise")) {
		c.Add(1)
	}
	return len(line), nil
}

func TestAnAddressIsBlamedOnlyOnceDNSHasExpired(t *testing.T) {
	withNetwork(t, "a replaced pod", 2, func(n *network) {
		var warnings warningCounter
		a := n.join("a", func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&warnings, nil)) })
		n.routes.Store("* b", "")
		b := n.join("b")
		if n.after(35*time.Second, "[0 2]", a, b); warnings.Load() != 0 {
			n.Errorf("%d warnings while DNS can still have the old address", warnings.Load())
		}
		if n.after(time.Minute, "[0 2]", a, b); warnings.Load() != 1 {
			n.Errorf("%d warnings about an address that stays unreachable, want 1", warnings.Load())
		}
	})
}

func TestNewWriterIsReadyOnceReached(t *testing.T) {
	t.Parallel()
	expect := func(n *network, wait time.Duration, ready bool) {
		n.Helper()
		time.Sleep(wait)
		if err := n.arrival.Ready(); (err == nil) != ready {
			n.Fatalf("Ready() = %v, want ready: %t", err, ready)
		}
	}
	withNetwork(t, "one writer has its old address", 1, func(n *network) {
		n.join("a")
		expect(n, 0, true)
		n.join("b")
		expect(n, 5*time.Second, true)
		n.routes.Store("b c", "")
		n.join("c")
		expect(n, 30*time.Second, false)
		n.routes.Clear()
		expect(n, 7*time.Second, true)
		n.routes.Store("* c", "")
		expect(n, 20*time.Second, true)
	})
	withNetwork(t, "its address is wrong", 1, func(n *network) {
		n.routes.Store("* b", "")
		n.join("a")
		n.join("b")
		expect(n, 55*time.Second, false)
		expect(n, 5*time.Second, true)
	})
	withNetwork(t, "it resumes a shard", 1, func(n *network) {
		a := n.join("a")
		n.join("b")
		a.kill()
		n.routes.Store("* a", "")
		n.join("a")
		expect(n, 0, true)
	})
}

func TestReadinessWithoutTheCatalog(t *testing.T) {
	t.Parallel()
	for _, ack := range []Ack{AckShared, AckLocal} {
		withStandby(t, string(ack), ack, func(f *fleet, owner, standby *fleetWriter) {
			time.Sleep(2 * time.Second)
			expect := func(wait time.Duration, down, ready bool) {
				f.Helper()
				owner.noCatalog.Store(down)
				standby.noCatalog.Store(down)
				time.Sleep(wait)
				for _, w := range []*fleetWriter{owner, standby} {
					if err := w.Ready(); ready && err != nil || !ready && !errors.Is(err, catalog.ErrUnavailable) {
						f.Errorf("%s: Ready() = %v", w.dir, err)
					}
				}
			}
			expect(15*time.Second, true, ack == AckLocal)
			expect(fleetLease, true, false)
			expect(30*time.Second, false, true)
		})
	}
}
