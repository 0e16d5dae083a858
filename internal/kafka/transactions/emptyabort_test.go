package transactions

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func TestAbortAfterAFailedBegin(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		failNext := func() { w.intercept(txn.HeadKeys, func(func() error) error { return catalog.ErrUnavailable }) }
		w.Want(c.abort(p), txn.ErrState)
		failNext()
		w.Want(c.addFirst(p, "t", 1), catalog.ErrUnavailable)
		w.Must(c.abort(p))
		for _, add := range []func() error{
			func() error { return c.addFirst(p, "t", 1) },
			func() error { return c.AddOffsets(w.T.Context(), p, "g") },
		} {
			n := c.begin(p)
			w.Must(c.commit(p))
			w.Want(c.abort(p), txn.ErrState)
			failNext()
			w.Want(add(), catalog.ErrUnavailable)
			w.Must(errors.Join(c.abort(p), c.abort(p)))
			w.wantOutcome(n, txn.Committed)
		}

		// A delayed request does not show that the producer knows about its commit.
		c.begin(p)
		newer := c.For(c.caller, c.Connect())
		w.Must(newer.End(w.T.Context(), p, true))
		w.Want(c.addFirst(p, "t", 1), ErrOldConnection)
		w.Want(newer.End(w.T.Context(), p, false), txn.ErrState)
	})
}
