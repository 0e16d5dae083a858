package transactions

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func TestDelayedRequests(t *testing.T) {
	inWorld(t, func(w *world, old *writer) {
		p := old.init("a")
		w.Must(old.send(p, offsetAt(0, 1)))
		c := old.connect("")
		w.Must(errors.Join(c.commit(p), c.commit(p), c.send(p, offsetAt(0, 2))))
		w.Want(old.commit(p), ErrOldConnection)
		w.Want(old.send(p, offsetAt(0, 1)), ErrOldConnection)
		w.Want(joined(old.CommitOffsets(w.T.Context(), p, "g", offsetAt(0, 1))), ErrOldConnection)
		w.Want(old.abort(p), ErrOldConnection)
		clear(c.lanes[txn.LaneOf("a")].known) // as if another coordinator had begun the transaction
		w.Want(old.commit(p), ErrOldConnection)
		c.process.Kill()
		c = w.start()
		w.Must(errors.Join(c.commit(p), c.connect("").commit(p)))
		c.wantOffsets("[2]", 0)
	})
}

func TestDelayedRequestsOpenNothing(t *testing.T) {
	for _, laneMoves := range []bool{false, true} {
		inWorld(t, func(w *world, c *writer) {
			p := c.init("a")
			lateAdd, lateCommit := c.connect(""), c.connect("")
			c = c.connect("")
			if laneMoves { // the retries go to another coordinator
				c.Coordinator = New(c.broker, c.topics, c.groups)
			}
			n := c.begin(p)
			w.Must(c.commit(p))
			w.Want(lateAdd.addFirst(p, "t", 1), ErrOldConnection)
			w.Want(lateAdd.AddOffsets(w.T.Context(), p, "g"), ErrOldConnection)
			w.Must(lateCommit.commit(p)) // a repeat
			equal(w, c.describe("a").Number, n)

			next := c.begin(p)
			w.Want(lateAdd.addFirst(p, "t", 1), ErrOldConnection)
			w.Want(lateCommit.commit(p), ErrOldConnection)
			w.wantOutcome(next, txn.Open)
			w.Must(lateCommit.connect("").commit(p))
			lateAdd.begin(lateAdd.init("a")) // a new producer may have an old connection
		})
	}
}

func TestReconnectingWorksAfterTheClockWentBack(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		c.begin(p)
		w.ahead.Store(-int64(time.Minute))
		c = c.restart()
		w.Want(c.commit(p), ErrOldConnection)
		w.Must(c.connect("").commit(p))
	})
}

func TestReplacedCoordinator(t *testing.T) {
	inWorld(t, func(w *world, old *writer) {
		p := old.init("a")
		old.begin(p)
		var next txn.Number
		w.before(txn.HeadKeys, func() {
			c := w.start()
			w.Must(c.commit(p))
			next = c.begin(p)
		})
		w.Want(old.commit(p), ErrNotCoordinator)
		w.wantOutcome(next, txn.Open)
	})
}

func TestAmbiguousCommit(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		var late func() error
		hold := func() txn.Number {
			n := c.begin(p)
			w.intercept(txn.HeadKeys, func(apply func() error) error {
				late = apply
				return catalog.ErrAmbiguous
			})
			w.Want(c.commit(p), catalog.ErrAmbiguous)
			return n
		}
		n := hold()
		w.Must(late())
		w.Want(c.abort(p), txn.ErrState)
		w.Must(c.commit(p))
		w.wantOutcome(n, txn.Committed)
		n = hold()
		w.Must(c.abort(p))
		w.Want(late(), catalog.ErrConflict)
		w.wantOutcome(n, txn.Aborted)
	})
}

func TestAbortByAnotherProcess(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		sitetest.Must(txn.Abort(w.T.Context(), w.db, "a", c.begin(p)))(w.T)
		w.Want(c.addFirst(p, "t", 1), txn.ErrFenced) // by the cache, it is a repeat
		w.wantMerelyFenced(c.commit(p))
		equal(w, c.Fenced()[txn.Operator], 1)
	})
}

func TestDatabaseRestart(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p, q := c.init("a"), c.init("b")
		committed, aborted := c.begin(p), c.begin(q)
		w.Must(c.send(p, offsetAt(0, 1)))
		w.restartDatabase()
		w.Must(errors.Join(c.addFirst(p, "t", 2), c.commit(p), c.abort(q)))
		w.wantOutcome(committed, txn.Committed)
		w.wantOutcome(aborted, txn.Void)
		c.wantOffsets("[1]", 0)
	})
}

func TestFailoverLosesAnEpoch(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		n, standby := c.begin(c.init("a")), w.db.Snapshot()
		p := sitetest.Must(c.tryInit(c.describe("a").Identity))(w.T)
		c.begin(p)
		c.process.Kill()
		w.promote(standby)
		sitetest.Must(txn.Abort(w.T.Context(), w.db, "a", n))(w.T) // reaches the same epoch
		c = w.start()
		w.Want(c.addFirst(p, "t", 2), txn.ErrFenced)
		c.begin(sitetest.Must(c.tryInit(p))(w.T))
	})
}

func TestRestoredFileReusesNoNumber(t *testing.T) {
	inWorldWith(t, false, func(w *world, c *writer) {
		p, backup := c.init("a"), w.db.Snapshot()
		n := c.begin(p)
		c.process.Kill()
		w.db.RestoreUnseen(backup)
		w.start().runFor(sweepEvery)
		w.wantOutcome(n, txn.Void)
	})
}

func TestFailoverTearsNothing(t *testing.T) {
	for _, survives := range []bool{true, false} {
		inWorld(t, func(w *world, c *writer) {
			lostBegin, lostGroup, lostOffsets, flink := c.init("a"), c.init("b"), c.init("c"), c.init("d")
			w.Must(errors.Join(c.send(lostGroup, offsetAt(0, 1)), c.commit(lostGroup), c.AddOffsets(w.T.Context(), lostOffsets, "g")))
			kept, torn := c.begin(flink), []txn.Number{c.begin(lostGroup), c.begin(lostOffsets)}
			standby := w.db.Snapshot()
			torn = append(torn, c.begin(lostBegin))
			w.Must(errors.Join(c.send(lostGroup, offsetAt(0, 2)), c.send(lostOffsets, offsetAt(1, 2))))
			if w.promote(standby); !survives {
				c = c.restart()
			}
			time.Sleep(uploadTime)
			w.Want(c.addFirst(lostBegin, "t", 2), txn.ErrFenced)
			w.Want(c.commit(lostGroup), txn.ErrFenced)
			w.Want(c.commit(lostOffsets), txn.ErrFenced)
			if survives {
				w.Must(c.commit(flink))
				w.wantOutcome(kept, txn.Committed)
			} else {
				w.Want(c.commit(flink), txn.ErrLost)
			}
			for _, n := range torn {
				w.wantOutcome(n, txn.Void)
			}
			c.wantOffsets("[1]", 0)
		})
	}
}
