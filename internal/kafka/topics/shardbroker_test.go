package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestEachShardBrokerHasItsOwnConnection(t *testing.T) {
	inTopicSite(t, 2, func(_ *testing.T, x *topicSite) {
		w, c := x.start(), x.txnClient(1)
		w.create("orders", 8)
		var partitionIn [2]int32
		for i := range int32(8) {
			partitionIn[segment.ShardOf(ordersStream(i), 2)] = i
		}
		newer, older := time.Now(), time.Now().Add(-time.Minute)
		send := func(s *Session, shard segment.Shard, connected time.Time) error {
			p := c.batch(partitionIn[shard], 1)
			p.Connected = connected
			return (&topicWriter{Session: s, x: x}).store(p)
		}
		c.begin(w, 8)
		x.Must(send(w.ProducingTo(0), 0, newer))
		x.Must(send(w.ProducingTo(1), 1, older))
		x.Want(send(w.ProducingTo(0), 0, older), ErrOldConnection)
		x.Want(send(w.ProducingTo(1), 0, newer), localtier.ErrNotOwner)

		// On the writer's own listener, one connection serves both shards.
		x.Must(send(w.Session, 0, newer))
		x.Want(send(w.Session, 1, older), ErrOldConnection)
	})
}
