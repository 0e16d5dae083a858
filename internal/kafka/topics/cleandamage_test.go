package topics

import (
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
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
		"an old copy without a footer": func(x *cleanSite) {
			tx := x.begin("aborted", "c=secret")
			x.w.publishPairs("a=secret", "a", "b=1")
			tx.abort()
			chain := sitetest.Must(x.Cat.Chains(x.T.Context()))(x.T)[0].Chain
			chain.Shard = segment.ShardOf(orders0Stream, sitetest.Must(x.Cat.Topologies(x.T.Context()))(x.T)[0].Shards)
			store, key := x.Node(nil).Classes[string(segment.ClassStandard)].First(), segment.PackKey(chain, 900, 900, 0)
			sitetest.Must(store.PutOnce(x.T.Context(), key, []byte("junk"), nil))(x.T)
			x.w.Stop()
			for range 8 { // nothing fails, and nothing deletes that object
				time.Sleep(time.Hour)
				x.audit("clean", "settle", "trim-check")
			}
			x.wantStored("a b=1")
			tx.want(txn.Aborted)
			sitetest.Must(store.Delete(x.T.Context(), []string{key}))(x.T)
			x.idle(12, time.Hour)
			x.wantStored("b=1")
			tx.wantForgotten()
		},
		"an unreadable topic": func(x *cleanSite) {
			x.w.publishPairs("a=1", "a=2")
			x.w.Stop()
			sitetest.Must(x.Cat.UpdateState(x.T.Context(), catalog.StateChange{Key: topic.TopicKeys + "bad", Value: []byte("{")}))(x.T)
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

// garble makes a state record unreadable, and returns a function that repairs it.
func (x *cleanSite) garble(key string) (repair func()) {
	original := sitetest.Must(x.Cat.GetState(x.T.Context(), key))(x.T).Value
	put := func(value []byte) {
		sitetest.Must(x.Cat.UpdateState(x.T.Context(), catalog.StateChange{Key: key, Value: value, Expect: catalog.AnyVersion}))(x.T)
	}
	put([]byte("{"))
	return func() { put(original) }
}

func TestUnreadableTransactionHoldsUpNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		otherID string
		key     func(txn.Number) string
	}{
		"head":  {"other", func(n txn.Number) string { return (&txn.Head{Lane: n.Lane()}).Put().Key }},
		"range": {"other", func(n txn.Number) string { return txn.Range{Last: n}.Put().Key }},
		"abort": {inLaneOf("damaged"), func(n txn.Number) string { return txn.AbortRecord{Number: n}.Put().Key }},
	} {
		for _, duringRound := range []bool{false, true} {
			if duringRound && name == "range" {
				continue // the round deletes it without reading it
			}
			t.Run(fmt.Sprint(name, duringRound), func(t *testing.T) {
				inCleanSite(t, "max.compaction.lag.ms=1", func(t *testing.T, x *cleanSite) {
					x.w.publishPairs("a=1", "a=2")
					damaged := x.begin("damaged", "a=secret").abort()
					other := x.begin(c.otherID, "b=withdrawn").abort()
					if duringRound {
						x.idle(1, time.Hour)
						if x.round().Step == cleaned.Idle {
							t.Fatal("no round is in progress")
						}
					}
					repair := x.garble(c.key(damaged.Number))
					x.idleDespiteDamage(8)
					x.Want(sitetest.ErrOf(x.tryAudit("clean")), txn.ErrUnreadable)
					if duringRound || name == "abort" {
						x.wantStored("a=2")
					} else {
						x.wantStored("a=2 a=secret") // its outcome is unknown
					}
					repair()
					other.want(txn.Committed) // which is how a forgotten abort reads
					damaged.want(txn.Aborted)
					x.idle(8, time.Hour)
					damaged.wantForgotten()
				})
			})
		}
	}
}
