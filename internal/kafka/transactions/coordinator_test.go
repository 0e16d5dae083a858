package transactions

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func TestALaneWithoutAnOwnerSendsClientsToABrokerThatRefusesThem(t *testing.T) {
	inShards(t, 2, true, func(w *world, first *writer) {
		first.process.Kill()
		c := w.start(0)
		id := "a"
		for n := 0; c.chainOf(txn.LaneOf(id)).Shard != 1; n++ {
			id = fmt.Sprint("a", n)
		}
		self, err := c.topics.LeaderOf(w.T.Context(), c.chainOf(0))
		w.Must(err)
		at, err := c.FindCoordinator(w.T.Context(), id)
		w.Must(err)
		equal(w, at.ID, self.ID)
		w.Want(sitetest.ErrOf(c.tryInit(newProducer(id))), ErrNotCoordinator)
	})
}
