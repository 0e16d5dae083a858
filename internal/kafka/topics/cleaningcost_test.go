package topics

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestCleaningBoundsBytes(t *testing.T) {
	effort.Long(t)
	const keys, size, rounds = 200, 1000, 40
	for _, objectMin := range []int64{1, 0} { // stream objects, then packs
		inCleanSite(t, "", func(t *testing.T, x *cleanSite) {
			x.cfg.Settle.StreamObjectMin = objectMin
			var rewritten int64
			random := rand.New(rand.NewPCG(1, 2))
			for round := range rounds {
				x.update(0, keys/4, size, func(int) int { return random.IntN(keys) }, localtier.AckShared)
				for range 3 {
					for _, d := range x.audit().Duties {
						rewritten += d.Through + d.ServerSide
					}
					time.Sleep(time.Minute)
				}
				stored := 0
				for key, body := range x.Bucket.Dump() {
					if strings.HasPrefix(key, segment.ObjPrefix) || strings.HasPrefix(key, segment.PackPrefix) {
						stored += len(body)
					}
				}
				if stored > 2.5*keys*size {
					t.Fatalf("round %d: %d bytes stored for %d", round, stored, keys*size)
				}
			}
			if appended := int64(rounds * keys / 4 * size); rewritten > 3*appended {
				t.Errorf("%d bytes rewritten for %d", rewritten, appended)
			}
		})
	}
}

func TestCleaningRequestsFollowShards(t *testing.T) {
	const partitions = 300
	inCleanSite(t, "", func(t *testing.T, x *cleanSite) {
		x.Must(x.w.AddPartitions(t.Context(), "orders", partitions, false))
		for round := range 2 { // the first also writes the journal
			for p := range partitions {
				x.update(p, 10, 50, func(i int) int { return i % 2 }, localtier.AckLocal)
			}
			x.w.publishPairs("a=1")
			did := x.audit().Duties["clean"]
			if did.Items != partitions || round > 0 && (did.Requests[string(objstore.OpPut)] != 1 || did.Requests[string(objstore.OpGet)] > 5) {
				t.Errorf("%+v", did)
			}
		}
		x.Must(x.w.DeleteTopic(t.Context(), "orders"))
		x.idle(8, catalog.BurnDelay)
		if left := sitetest.Must(catalog.AllState(t.Context(), x.Cat, cleaned.Keys))(t); len(left) > 0 {
			t.Errorf("%d records outlive their topic", len(left))
		}
		if left := sitetest.Must(x.Cat.Intents(t.Context(), "", 10))(t); len(left) > 0 {
			t.Errorf("keys of deleted packs are kept: %v", left)
		}
	})
}

func TestIdleTopicCostsNothing(t *testing.T) {
	for _, policy := range []string{"compact", "delete"} {
		inCleanSite(t, "min.cleanable.dirty.ratio=0.9 cleanup.policy="+policy, func(t *testing.T, x *cleanSite) {
			x.w.publishPairs("a=1", "a=2", "b=1")
			x.audit()
			x.w.publishPairs("b=2") // below the ratio, and no tombstone
			x.idle(3, 200*time.Hour)
			store := x.Classes[string(segment.ClassStandard)].First()
			cost := func(duty string) (n int64) {
				before := store.Counters()
				x.idle(2, 200*time.Hour, duty)
				for _, requests := range store.Counters().Sub(before).Requests {
					n += requests
				}
				return n
			}
			if got, start := cost("clean"), cost("teardown"); got != start || !slices.Contains(x.replay(), "b=1") {
				t.Errorf("%s: %d requests, and %d without cleaning; %v", policy, got, start, x.replay())
			}
		})
	}
}
