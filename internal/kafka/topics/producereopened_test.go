package topics

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/witness"
)

// The batch belongs to the producer's next transaction. With the earlier one's number, a rebuild would commit it.
func TestProduceRefusesATransactionThatAStaleCatalogReopened(t *testing.T) {
	for name, earlierBatches := range map[string]int{"first batch": 0, "second batch": 1, "later batch": 3} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				db, w, c := x.Cat.(*memory.Catalog), x.start(), x.txnClient(1)
				w.create("orders", 1)
				w.upload(1, 1)
				c.begin(w, 1)
				for range earlierBatches {
					c.send(w, 1, 1)
				}
				beforeCommit := db.Snapshot()
				c.commit()
				w.create("later", 1) // advances the witness, as the cut with the commit does
				db.Restore(beforeCommit)
				if err := w.store(c.batch(0, 1)); !witness.IsStale(err) {
					t.Errorf("Produce returned %v, want a stale catalog", err)
				}
			})
		})
	}
}

func TestTransactionContinuesAfterALosslessFailover(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		db, w, c := x.Cat.(*memory.Catalog), x.start(), x.txnClient(1)
		w.create("orders", 1)
		c.begin(w, 1)
		c.send(w, 1, 1)
		db.Restore(db.Snapshot())
		c.send(w, 1, 1)
		c.send(w, 1, 1)
		open, err := w.openPartition(t.Context(), toProduce, orders0)
		x.Must(err)
		if _, err := w.verify(x.Counted(), open, new(c.batch(0, 1))); err != nil || x.Queries.Load() != 1 {
			t.Errorf("a later batch needed %d queries, and got %v", x.Queries.Load(), err)
		}
		c.commit()
		w.wantSpans(committedFetch(1, 0, 1<<20), 3, 0, 3)
	})
}
