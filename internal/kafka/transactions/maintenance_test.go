package transactions

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/catalogfailover"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

func (w *world) restartDatabase() { w.db.Restore(w.db.Snapshot()) }

func (w *world) declareLossless() {
	w.Must(catalogfailover.Set(w.T.Context(), w.Node(nil).Catalog, lostcommits.Lossless))
}

func (w *world) hasEvidence() bool {
	return sitetest.Must(lostcommits.ReadEvidence(w.T.Context(), w.db))(w.T) != nil
}

func (c *writer) stopCleanly() {
	c.Stop(c.w.T.Context())
	c.process.Stop()
}

// withoutStandby makes a request's write visible, but leaves it unacknowledged.
func (w *world) withoutStandby(request func() error) {
	w.T.Helper()
	w.intercept(txn.HeadKeys, func(apply func() error) error { return errors.Join(apply(), catalog.ErrAmbiguous) })
	w.Want(request(), catalog.ErrAmbiguous)
}

func TestMaintenanceFencesNobody(t *testing.T) {
	for name, event := range map[string]func(*world, *writer){
		"a power cut": func(w *world, c *writer) {
			c.process.Kill()
			w.restartDatabase()
		},
		"a lossless failover": func(w *world, c *writer) {
			w.declareLossless()
			c.process.Kill()
			w.promote(w.db.Snapshot())
		},
		"two switchovers after a clean stop": func(w *world, c *writer) {
			c.stopCleanly()
			for range 2 {
				w.promote(w.db.Snapshot())
				sitetest.Must(txn.Sweep(w.T.Context(), w.faults))(w.T)
			}
		},
		"a clean stop just after a failover": func(w *world, c *writer) {
			w.promote(w.db.Snapshot())
			c.stopCleanly()
		},
		"a power cut, and a failover that the next coordinator survives": func(w *world, c *writer) {
			w.restartDatabase()
			c = c.restart()
			c.runFor(sweepEvery)
			w.promote(w.db.Snapshot())
			c.runFor(uploadTime)
			c.process.Kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				idle, repeats, open := c.init("a"), c.init("b"), c.init("c")
				w.Must(errors.Join(c.send(repeats, offsetAt(0, 1)), c.commit(repeats), c.send(open, offsetAt(0, 2))))
				c.begin(open)
				event(w, c)
				c = w.start()
				c.begin(idle)
				w.Must(errors.Join(c.addFirst(open, "t", 2), c.commit(open), c.commit(repeats), c.commit(idle)))
				c.wantOffsets("[2]", 0)
				equal(w, len(c.fenced), 0)
			})
		})
	}
}

func TestGroupWithoutOffsetsSurvivesARestart(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		w.Must(c.AddOffsets(w.T.Context(), p, "g"))
		w.restartDatabase()
		w.Must(c.commit(p))
	})
}

func TestNextCoordinatorVoidsTheProofOfACleanStop(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		c.stopCleanly()
		c = w.start()
		released := w.db.Snapshot()
		c.begin(p)
		served := w.db.Snapshot()
		c.process.Kill()
		w.promote(released)
		w.Want(witness.New(w.db, w.Classes).Check(w.T.Context()), catalog.ErrRolledBack)
		w.promote(served)
		w.Want(w.start().addFirst(p, "t", 2), txn.ErrLost)
	})
}

func TestSurvivorRefutesAFalseDeclaration(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		w.declareLossless()
		p, _, _ := c.loseTransactions()
		c.runFor(sweepEvery)
		equal(w, w.hasEvidence(), true)
		w.Want(c.commit(p), txn.ErrLost)
		equal(w, c.Fenced()[txn.RequestsLost], 2)
	})
}

func TestLateEvidenceStopsTheCommit(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		w.declareLossless()
		p, q := c.init("a"), c.init("b")
		standby := w.db.Snapshot()
		c.begin(p)
		c.begin(q)
		c.process.Kill()
		w.promote(standby)
		c = w.start()
		w.Want(c.commit(q), txn.ErrLost) // even without evidence
		rest := c.begin(p)
		w.Must(lostcommits.Report(w.T.Context(), w.db, "rows are missing"))
		w.Want(c.commit(p), txn.ErrLost)
		w.wantOutcome(rest, txn.Aborted)
	})
}

func TestRepeatsAndRefusalsNeedAWrite(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, ctx := c.init("a"), w.T.Context()
		for _, request := range []func() error{
			func() error { return c.addFirst(p, "t", 1) },
			func() error { return c.commit(p) },
			func() error { return c.AddOffsets(ctx, p, "g") },
			func() error { return c.abort(p) },
			func() error { return sitetest.ErrOf(c.tryInit(p)) },
		} {
			w.Must(request())
			w.withoutStandby(request)
			w.Must(request())
		}
		w.withoutStandby(func() error { return c.commit(p) }) // it is fenced
		w.withoutStandby(func() error { return sitetest.ErrOf(txn.Abort(ctx, w.faults, "a", 0)) })
		w.intercept(statetable.ConfirmKey, func(func() error) error { return catalog.ErrAmbiguous })
		w.Want(joined(c.CommitOffsets(ctx, p, "g", offsetAt(0, 1))), catalog.ErrAmbiguous)
	})
}

func TestUnacknowledgedBeginVanishes(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		w.declareLossless()
		p := c.init("a")
		standby := w.db.Snapshot()
		add := func() error { return c.addFirst(p, "t", 1) }
		w.withoutStandby(add)
		w.before(txn.HeadKeys, func() { // the retry conflicts, and then reads the begin
			w.intercept(txn.HeadKeys, func(func() error) error { return catalog.ErrAmbiguous })
		})
		w.Want(add(), catalog.ErrAmbiguous)
		vanished := c.describe("a").Number
		w.promote(standby)
		n := c.begin(p)
		w.Must(c.commit(p))
		w.wantOutcome(vanished, txn.Void)
		w.wantOutcome(n, txn.Committed)
		equal(w, w.hasEvidence(), false)
	})
}

func TestLostCommitFailsUntilTheIDIsInitialised(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		open, committed := c.init("a"), c.init("b")
		c.begin(open)
		c.begin(committed)
		w.Must(c.commit(committed))
		c.init("c")
		standby := w.db.Snapshot()
		lostEpoch := c.init("c")
		c.process.Kill()
		w.promote(standby)
		for _, counted := range []int64{3, 0} {
			c = c.restart()
			for _, p := range []txn.Identity{open, open, committed, lostEpoch} {
				w.Want(c.commit(p), txn.ErrLost)
			}
			equal(w, c.Fenced()[txn.RequestsInDoubt], counted)
		}
		c.begin(sitetest.Must(c.tryInit(open))(w.T))
		w.Want(sitetest.ErrOf(c.tryInit(committed)), txn.ErrFenced) // it must not repeat its work
		c.init("b")
		w.wantMerelyFenced(c.commit(committed))
	})
}

func TestTimeoutsDoNotCountOutages(t *testing.T) {
	for name, outage := range map[string]func(*world, *writer) *writer{
		"writes fail": func(w *world, c *writer) *writer {
			w.faults.lanesStalled.Store(true)
			defer w.faults.lanesStalled.Store(false)
			c.runFor(time.Minute)
			return c
		},
		"the database is down for a day": func(w *world, c *writer) *writer {
			c.process.Kill()
			time.Sleep(24 * time.Hour)
			w.restartDatabase()
			sitetest.Must(txn.Sweep(w.T.Context(), w.faults))(w.T)
			return w.start()
		},
		"only an auditor runs for a weekend": func(w *world, c *writer) *writer {
			c.process.Kill()
			w.Audit()
			time.Sleep(72 * time.Hour)
			w.Audit()
			return w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				p, abandoned := c.init("a"), c.init("b")
				c.begin(p)
				c.begin(abandoned)
				c.runFor(40 * time.Second)
				c = outage(w, c)
				c.runFor(15 * time.Second)
				w.Must(c.commit(p))
				c.runFor(10 * time.Second)
				equal(w, c.describe("b").State, txn.CompleteAbort)
				w.wantMerelyFenced(c.commit(abandoned))
			})
		})
	}
}

func TestTransactionEndsWithoutAListener(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		c.process.Kill()
		plain := func() *sitetest.Writer {
			return w.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil })
		}
		brief := plain()
		w.Audit()
		brief.Kill()
		time.Sleep(2 * txn.UnservedGrace)
		plain()
		w.Audit()
		w.wantOutcome(n, txn.Open)
		time.Sleep(txn.UnservedGrace)
		w.Audit()
		w.wantOutcome(n, txn.Aborted)
		c = w.start()
		w.Want(c.commit(p), txn.ErrLost)
		equal(w, c.Fenced()[txn.NoCoordinator], 1)
	})
}

func TestWaitingCausesNoCutAndIdlingNoWrite(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		head := func() txn.Head { return sitetest.Must(txn.ReadHeads(w.T.Context(), w.db))(w.T).Lanes[txn.LaneOf("a")] }
		p := c.init("a")
		c.begin(p)
		waiting := head()
		c.runFor(10 * time.Second)
		equal(w, head().Serial, waiting.Serial)
		w.Must(c.commit(p))
		idle := head()
		c.runFor(10 * time.Second)
		equal(w, head().Version, idle.Version)
	})
}
