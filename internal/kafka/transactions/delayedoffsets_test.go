package transactions

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func TestDelayedOffsetsJoinNoLaterTransaction(t *testing.T) {
	for name, first := range map[string]func(*writer, txn.Identity) error{
		"the retry went to another coordinator": func(c *writer, p txn.Identity) error {
			other := New(c.broker, c.topics, c.groups)
			retry := other.For(c.caller, other.Connect())
			return errors.Join(joined(retry.CommitOffsets(c.w.T.Context(), p, "g", offsetAt(0, 1))), c.abort(p))
		},
		"the producer stopped waiting, and aborted": (*writer).abort,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, old *writer) {
				p, c, ctx := old.init("a"), old.connect(""), w.T.Context()
				w.Must(errors.Join(c.AddOffsets(ctx, p, "g"), first(c, p), c.AddOffsets(ctx, p, "g")))
				w.Want(joined(old.CommitOffsets(ctx, p, "g", offsetAt(0, 1))), ErrOldConnection)
				w.ahead.Store(-int64(time.Minute))
				w.Must(errors.Join(joined(c.connect("").CommitOffsets(ctx, p, "g", offsetAt(1, 2))), c.commit(p)))
				c.wantOffsets("[2]", 0)
			})
		})
	}
}

func TestDelayedSecondOffsetsJoinNoLaterTransaction(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		w.Must(errors.Join(c.send(p, offsetAt(0, 1)), c.AddOffsets(w.T.Context(), p, "g"), c.abort(p)))
		w.Want(c.send(p, offsetAt(1, 1)), ErrOldConnection)
		w.Must(c.connect("").send(p, offsetAt(2, 1)))
	})
}

func TestNewGroupCoordinatorAdmitsANewConnection(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		w.Must(errors.Join(c.send(p, offsetAt(0, 1)), c.commit(p)))
		w.Must(c.restart().send(p, offsetAt(0, 2)))
	})
}
