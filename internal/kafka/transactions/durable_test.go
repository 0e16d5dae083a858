package transactions

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
)

func (w *world) inBucket(n txn.Number) bool {
	return sitetest.Must(journal.ReadProven(w.T.Context(), w.db))(w.T).Has(n)
}

func TestCommitWaitsForTheBucketWithoutMirroring(t *testing.T) {
	inWorldWith(t, false, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		w.intercept(statetable.Journal, func(func() error) error { return catalog.ErrUnavailable })
		equal(w, errors.Is(c.commit(p), catalog.ErrUnavailable), true)
		equal(w, w.inBucket(n), false)
		w.Must(c.commit(p))
		equal(w, w.inBucket(n), true)
	})
}

func TestMirroredCommitReachesTheBucketLater(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		w.Must(c.commit(p))
		equal(w, w.inBucket(n), false)
		ctx, cancel := context.WithTimeout(w.T.Context(), 2*journal.CutEvery)
		defer cancel()
		c.Run(ctx)
		equal(w, w.inBucket(n), true)
	})
}

func TestRebuildFencesUnknownProducers(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		c.init("a")
		c.edit("a", func(h *txn.Head, _ *txn.Producer) { h.Rebuilt = time.Now() })
		commits, adds := txn.Identity{ID: neighbours(2)[0]}, txn.Identity{ID: neighbours(2)[1]}
		w.wantMerelyFenced(c.commit(commits))

		c.edit("a", func(h *txn.Head, _ *txn.Producer) { h.Undone = h.Rebuilt })
		for range 2 {
			w.Want(c.commit(commits), txn.ErrLost)
			w.Want(c.addFirst(adds, "t", 1), txn.ErrLost)
		}
		equal(w, c.Fenced()[txn.Rebuild], 2)
		c.begin(sitetest.Must(c.tryInit(adds))(w.T))
		w.Want(sitetest.ErrOf(c.tryInit(commits)), txn.ErrFenced)
		c.init(commits.ID)
		w.wantMerelyFenced(c.commit(commits))
	})
}
