package localtier

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// promotable is a catalog whose timeline changes with each promotion.
type promotable struct {
	catalog.NoServer
	catalog.Catalog
	promotions *atomic.Int64
}

func (c promotable) Server() catalog.Server { return c }

func (c promotable) Timeline(context.Context) (string, error) {
	return fmt.Sprint("system/", c.promotions.Load()), nil
}

// laneFleet has two shards, each with a transaction lane in use. The test acts as their coordinator.
type laneFleet struct {
	*fleet
	promotions atomic.Int64
}

func withLanes(t *testing.T, test func(f *laneFleet, first *fleetWriter)) {
	withFleet(t, 2, func(plain *fleet) {
		f := &laneFleet{fleet: plain}
		first := f.join("a")
		f.after(5*time.Second, "[2]", first)
		f.changeLanes(func(u *txn.Update) { u.Head.IDs = 1 })
		test(f, first)
	})
}

func (f *laneFleet) join(name string) *fleetWriter {
	return f.start(name, func(o *Options) { o.Catalog = promotable{Catalog: o.Catalog, promotions: &f.promotions} })
}

func (f *laneFleet) promote() {
	f.promotions.Add(1)
	f.cat.Restore(f.cat.Snapshot())
}

func (f *laneFleet) changeLanes(edit func(*txn.Update)) {
	for l := range txn.Lane(2) {
		noError(f.T, txn.Change(f.Context(), promotable{Catalog: f.cat, promotions: &f.promotions}, l, func(_ context.Context, u *txn.Update) error {
			edit(u)
			return nil
		}))
	}
}

func TestAHandoverReleasesOnlyItsOwnLanes(t *testing.T) {
	withLanes(t, func(f *laneFleet, a *fleetWriter) {
		b := f.join("b")
		f.after(10*time.Second, "[1 1]", a, b)
		f.promote() // before the new coordinator's first write
		f.changeLanes(func(u *txn.Update) {
			if kept := a.shard(u.Head.Lane.Shard(2)) != nil; u.InDoubt() != kept {
				t.Errorf("lane %d: in doubt is %t, and its shard stayed is %t", u.Head.Lane, u.InDoubt(), kept)
			}
		})
	})
}

func TestAHandoverWaitsForTheCheckAfterAFailover(t *testing.T) {
	for _, checked := range []bool{true, false} {
		withLanes(t, func(f *laneFleet, a *fleetWriter) {
			f.promote()
			b := f.join("b")
			// The handover begins after about 4 s, depending on the rounds' jitter, and then waits up to CheckTime.
			f.after(6*time.Second, "[0 2]", a, b)
			if !checked {
				f.after(2*txn.CheckTime, "[1 1]", a, b)
				return
			}
			f.changeLanes((*txn.Update).MarkChecked)
			time.Sleep(200 * time.Millisecond)
			if held := len(a.Status()); held != 1 {
				t.Errorf("the first writer has %d shards after the check", held)
			}
		})
	}
}
