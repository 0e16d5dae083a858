package rebuild_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

type namedDriver struct {
	objstore.Driver
	name string
}

func (d namedDriver) Name() string { return d.name }

func newReplica() *objstore.Store {
	return newStore(namedDriver{memstore.New(memstore.Options{}), "replica"})
}

func primaryLost(o *rebuild.Options) { o.PrimaryLost = true }

func TestAuditorsFollowAChangedBucketSet(t *testing.T) {
	for name, c := range map[string]struct {
		replicated bool
		change     func(*site)
	}{
		"primary lost": {true, func(s *site) {
			s.store = s.Classes["standard"][1]
			s.Classes["standard"] = objstore.Set{s.store}
			s.rebuild(primaryLost)
		}},
		"replica omitted": {true, func(s *site) {
			s.Classes["standard"] = objstore.Set{s.store}
			s.rebuild()
		}},
		"replica added by a rebuild": {false, func(s *site) {
			s.Classes["standard"] = objstore.Set{s.store, newReplica()}
			s.rebuild()
		}},
		"new epoch without the replica": {true, func(s *site) {
			s.ok((&node.Reshard{Node: &s.Node}).Run(s.ctx, node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
				t.Buckets = t.Buckets[:1]
				return t, nil
			}}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var replicas []*objstore.Store
			if c.replicated {
				replicas = append(replicas, newReplica())
			}
			onSite(t, func(s *site) {
				s.slot("a", "b")
				s.stop()
				slots := s.keys(segment.SegPrefix)
				c.change(s)
				s.slot("a")
				s.remove("b")
				s.converges()
				if left := s.keys(segment.SegPrefix); slices.ContainsFunc(slots, func(key string) bool { return slices.Contains(left, key) }) {
					s.Fatalf("some of the old slots %v are among %v", slots, left)
				}
			}, replicas...)
		})
	}
}

func TestInterruptedRebuildKeepsItsCaveats(t *testing.T) {
	warns := func(r *rebuild.Report, text string) bool {
		return slices.ContainsFunc(r.Notes, func(note string) bool { return strings.Contains(note, text) })
	}
	for _, text := range []string{"no recovery journal", "lost primary"} {
		t.Run(text, func(t *testing.T) {
			faultstore.Sweep(t, faultstore.SweepOptions{Forms: []faultstore.Form{faultstore.FormCrash}}, func(t *testing.T, f *faultstore.Injector) {
				onSite(t, func(s *site) {
					s.slot("a", "b")
					s.stop()
					s.dropJournal()
					if text == "lost primary" {
						s.store = s.Classes["standard"][1]
					}
					s.Classes["standard"] = objstore.Set{s.store}
					o := options(objstore.Classes{"standard": {newStore(f.Wrap(s.store.Driver()))}}, memory.New(memory.Options{}))
					o.Concurrency, o.PrimaryLost = 1, true
					report, err := rebuild.Run(s.ctx, o)
					if err != nil {
						report = s.rebuild(primaryLost)
					}
					if !warns(report, text) || text == "lost primary" && report.Verified {
						s.Fatalf("the report of the run that finished: %+v", report)
					}
					if report = s.rebuild(); warns(report, text) {
						s.Fatalf("the report of a later rebuild: %+v", report)
					}
				}, newReplica())
			})
		})
	}
}

// The first bucket lost a slot, and a delayed upload took its key.
func TestRebuildUsesTheReplicaOfAReplacedSlot(t *testing.T) {
	t.Parallel()
	var key string
	var delayed []byte
	onSite(t, func(s *site) {
		s.slot("a")
		s.slot("a", "other")
		key = slices.Max(s.keys("seg/"))
		delayed = s.get(key)
	})
	onSite(t, func(s *site) {
		for range 3 {
			s.slot("a")
		}
		s.stop()
		s.put(key, delayed)
		cat := memory.New(memory.Options{})
		report := must(rebuild.Run(s.ctx, options(s.Classes, cat)))
		if report.Incomplete() || report.Streams != 1 || len(report.Damaged) == 0 {
			s.Fatalf("report: %+v", report)
		}
		s.use(cat)
		s.checkRows()
	}, newReplica())
}
