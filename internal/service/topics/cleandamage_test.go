package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/localtier"
)

func (x *cleanSite) idleDespiteDamage(hours int) {
	x.w.Stop()
	for range hours {
		time.Sleep(time.Hour)
		x.T.Log(sitetest.ErrOf(x.tryAudit()))
	}
}

// corrupt flips a bit in a stream's first chunk, and returns the object's key.
func (x *cleanSite) corrupt(stream string) string {
	ref := sitetest.Must(x.Cat.Plan(x.T.Context(), catalog.PlanRequest{Stream: stream}))(x.T).Refs[0]
	x.Bucket.Tamper(ref.Key, func(b []byte) []byte {
		b[ref.Offset] ^= 1
		return b
	})
	return ref.Key
}

func TestCleaningContinuesAroundDamage(t *testing.T) {
	for name, test := range map[string]func(*cleanSite){
		"another stream's slot": func(x *cleanSite) {
			x.w.Write("native", localtier.AckShared, 1, 100)
			x.corrupt("native")
			x.w.publishPairs("a=secret", "a", "b=1")
			x.idleDespiteDamage(12)
			x.wantStored("b=1")
		},
		"a kept slot with an old value and an aborted one": func(x *cleanSite) {
			x.w.Write("native", localtier.AckLocal, 1, 100)
			tx := x.begin("aborted", "c=secret")
			x.w.publishPairs("a=secret", "a", "b=1")
			tx.abort()
			key := x.corrupt("native")
			x.idleDespiteDamage(12)
			x.wantStored("a b=1")
			tx.want(txn.Aborted)
			sitetest.Must(x.Cat.AcceptLoss(x.T.Context(), key, "native"))(x.T)
			x.idle(10, time.Hour)
			x.wantStored("b=1")
			tx.wantForgotten()
		},
		"aborted rows in a corrupt chunk": func(x *cleanSite) {
			tx := x.begin("damaged", "a=1").abort()
			x.w.publishPairs("b=1")
			x.corrupt(orders0Stream)
			x.idleDespiteDamage(10)
			tx.want(txn.Void)
			x.w = x.start()
			later := x.begin("later", "a=secret").abort()
			x.idleDespiteDamage(12)
			later.want(txn.Committed) // which is how a forgotten abort reads
		},
		"an unreadable topic": func(x *cleanSite) {
			x.w.publishPairs("a=1", "a=2")
			x.w.Stop()
			sitetest.Must(catalog.StateOf(x.Cat).UpdateState(x.T.Context(), catalog.StateChange{Key: topic.TopicKeys + "bad", Value: []byte("{")}))(x.T)
			x.idleDespiteDamage(3)
			x.wantStored("a=2")
			x.Want(sitetest.ErrOf(x.tryAudit("clean")), catalog.ErrCorrupt)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, "max.compaction.lag.ms=1 delete.retention.ms=1", func(_ *testing.T, x *cleanSite) { test(x) })
		})
	}
}
