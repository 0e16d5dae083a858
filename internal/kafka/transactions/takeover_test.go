package transactions

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func TestFailoverJustAfterATakeoverFencesNobody(t *testing.T) {
	for name, takeOver := range map[string]func(*writer) *writer{
		"by another writer": func(c *writer) *writer {
			c.process.Kill()
			return c.w.start()
		},
		"on the same disk": func(c *writer) *writer { return c.restart() },
		"after a restart of the database": func(c *writer) *writer {
			c.process.Kill()
			c.w.db.Restore(c.w.db.Snapshot())
			return c.w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				idle, open := c.init("a"), c.init("b")
				c.begin(idle)
				w.Must(c.commit(idle))
				n := c.begin(open)
				c = takeOver(c)
				w.promote(w.db.Snapshot()) // before the coordinator has loaded a lane
				c.runFor(uploadTime)
				c.begin(idle)
				w.Must(errors.Join(c.commit(idle), c.commit(open)))
				w.wantOutcome(n, txn.Committed)
			})
		})
	}
}

func TestTakeoverEndsThePreviousCoordinatorsWrites(t *testing.T) {
	inWorld(t, func(w *world, former *writer) {
		p := former.init("a")
		w.before(txn.HeadKeys, func() { w.start() })
		w.Want(former.addFirst(p, "t", 1), ErrNotCoordinator)
	})
}

func TestTakeoverVouchesOnlyForItsOwnTerm(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		c = c.restart()
		standby := w.db.Snapshot()
		c.begin(p)
		c.process.Kill()
		w.promote(standby)
		w.Want(c.restart().addFirst(p, "t", 1), txn.ErrLost)
	})
}
