package topics

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestSalvageRestoresNoCleanedValueAfterAPolicyChange(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, site *topicSite) {
		w, q := site.strandPairs("a=1")
		x := &cleanSite{topicSite: site, w: w, cfg: node.AuditorConfig{Once: true}}
		x.Must(w.appendPair("a=1", localtier.AppendOptions{Producer: localtier.Producer{ID: "p", Sequence: 1}}))
		w.publishPairs("a=2")
		x.Must(setConfig(t, w.Session, topic.MaxLagConfig, "1"))
		x.audit()
		x.Must(setConfig(t, w.Session, topic.PolicyConfig, "delete"))
		result, err := localtier.SalvageWith(t.Context(), q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true})
		if err != nil || result.Rows > 0 || result.Outdated[orders0Stream] != 1 {
			t.Errorf("salvage returned %+v, %v", result, err)
		}
	})
}

// One ref has the imported holes and a row from after the takeover. Nothing was cleaned.
func TestSalvageIgnoresGapsBeforeTheTakeover(t *testing.T) {
	effort.Long(t)
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1, 3)))
		w.finishCopy()
		w, q := x.strandPairsOf(w, "a=1")
		x.Must(setConfig(t, w.Session, topic.PolicyConfig, "delete"))
		w.publishPairs("b=1")
		time.Sleep(time.Hour)
		x.Audit()
		if refs := x.refsOf(orders0Stream); len(refs) != 1 || !refs[0].Codec.HasGaps() {
			t.Fatalf("the refs are %+v, want one with gaps", refs)
		}
		result, err := localtier.SalvageWith(t.Context(), q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true})
		if err != nil || result.Rows != 1 {
			t.Errorf("salvage returned %+v, %v", result, err)
		}
	})
}

func TestSalvageTakesNoErasureForCleaning(t *testing.T) {
	effort.Long(t)
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w, q := x.strandPairs("a=1")
		x.Must(setConfig(t, w.Session, topic.PolicyConfig, "delete"))
		w.publishPairs("b=secret", "c=1")
		w.eraseUnchecked(t, containing("secret", broker.Erase{Topic: "orders"}))
		time.Sleep(time.Hour)
		x.Audit()
		if refs := x.refsOf(orders0Stream); len(refs) != 1 || !refs[0].Codec.HasGaps() {
			t.Fatalf("the refs are %+v, want one with gaps", refs)
		}
		result, err := localtier.SalvageWith(t.Context(), q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true, IncludeUnsearched: true})
		if err != nil || result.Rows != 1 {
			t.Errorf("salvage returned %+v, %v", result, err)
		}
	})
}

func TestSalvageRepeatsNoRetryThatWasErased(t *testing.T) {
	effort.Long(t)
	as := func(producer string, sequence uint64) localtier.AppendOptions {
		return localtier.AppendOptions{Ack: localtier.AckLocal, Producer: localtier.Producer{ID: producer, Sequence: sequence}}
	}
	for name, c := range map[string]struct {
		erased, next localtier.AppendOptions
		appended     uint64
	}{
		"the retry":                        {as("p", 2), as("p", 3), 0},
		"another row, and p has resumed":   {as("q", 1), as(segment.ResumedProducer("p", 3), 1), 1},
		"another row, and p has not moved": {as("q", 1), as("q", 2), 1},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				w.create("orders", 1)
				x.Must(w.appendPair("a=1", as("p", 1)))
				x.Must(w.Log.Flush(t.Context()))
				x.Must(w.appendPair("b=secret", as("p", 2)))
				w, q := x.strandPairsOf(w)
				x.Must(setConfig(t, w.Session, topic.PolicyConfig, "delete"))
				x.Must(w.appendPair("b=secret", c.erased))
				x.Must(w.appendPair("c=1", c.next))
				x.Must(w.Log.Flush(t.Context()))
				w.eraseUnchecked(t, containing("secret", broker.Erase{Topic: "orders"}))
				time.Sleep(time.Hour)
				x.Audit()
				result, err := localtier.SalvageWith(t.Context(), q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true, IncludeUnsearched: true})
				if err != nil || result.Rows != c.appended || result.Resent[orders0Stream] != 1-c.appended {
					t.Errorf("salvage returned %+v, %v", result, err)
				}
			})
		})
	}
}

func TestSalvageReplacesNoNewerValueDuringADeletion(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx := t.Context()
		w, q := x.strandPairs("a=1")
		w.publishPairs("a=2")
		deletion := &requestedDeletion{topicDeletion: topicDeletion{name: "orders"}}
		x.Must(w.updateTopic(ctx, "orders", topicUpdate{apply: deletion.mark}))
		result, err := localtier.SalvageWith(ctx, q, localtier.SalvageOptions{Catalog: x.Cat, Classes: x.Classes, Shards: 1, DryRun: true})
		if err != nil || result.Rows > 0 || result.Outdated[orders0Stream] != 1 {
			t.Errorf("salvage returned %+v, %v", result, err)
		}
		wantUnorderedSalvageRefused(t, w.Log)
	})
}

func TestCleaningSetsNoDeadlineOnARebuildsFence(t *testing.T) {
	inCleanSite(t, "", func(t *testing.T, x *cleanSite) {
		x.w.Stop()
		x.Must((&node.Reshard{Node: x.Node(nil), Drain: time.Second}).Run(t.Context(), node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Settle = false
			return top, nil
		}}))
		x.w = x.start()
		x.w.publishPairs("a=secret", "a=public")
		x.w.Stop()
		x.Rebuild(false)
		x.idle(6, 25*time.Hour)
		if left := sitetest.Must(x.Cat.MarkersOf(t.Context(), catalog.DutyDeadBytes, "seg/", 10))(t); len(left)+len(x.holding("secret")) > 0 {
			t.Errorf("the deadlines %+v remain, and the old value is in %v", left, x.holding("secret"))
		}
	})
}

func TestReplacedValueLeavesAPackWhoseDeadlineWasRefused(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=1", func(t *testing.T, x *cleanSite) {
		x.cfg.Duties.GCMaxAge = time.Hour
		x.w.Write("native", localtier.AckLocal, 10, 1000)
		x.w.publishPairs("a=secret", "a=public")
		x.w.Stop()
		x.audit("settle")
		pack, refused := x.firstObject(), 0
		x.around = func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "Arm" && strings.Contains(fmt.Sprint(v.About), string(catalog.DutyDeadBytes)+" "+pack) {
				refused++
				return catalog.ErrUnavailable
			}
			return do(ctx)
		}
		x.audit("clean") // its second pass succeeds, and finds nothing to record
		time.Sleep(time.Minute)
		if _, err := x.tryAudit("reap-check"); refused < 2 {
			t.Fatalf("%d deadlines were refused, want those of both duties: %v", refused, err)
		}
		x.around = nil
		x.idle(6, time.Hour)
		if x.wantPairs("a=public"); len(x.holding("secret")) > 0 {
			t.Errorf("the old value is in %v", x.holding("secret"))
		}
	})
}

func TestRetriedRewriteAdoptsNoUncleanedCopy(t *testing.T) {
	inCleanSite(t, "max.compaction.lag.ms=1", func(t *testing.T, x *cleanSite) {
		x.cfg.Duties.GCMaxAge = time.Hour
		x.w.Write("native", localtier.AckLocal, 10, 1000)
		x.w.publishPairs("a=secret", "a=public")
		x.w.Stop()
		x.audit("settle")
		x.Must(x.Cat.Arm(t.Context(), catalog.DutyGC, x.firstObject(), segment.ClassStandard, 0))
		x.around = func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "CommitRewrite" {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		}
		x.Want(sitetest.ErrOf(x.tryAudit("gc")), catalog.ErrUnavailable)
		x.around = nil
		x.audit("clean")
		x.idle(1, 10*time.Minute, "gc")
		x.idle(6, time.Hour)
		if x.wantPairs("a=public"); len(x.holding("secret")) > 0 {
			t.Errorf("the old value is in %v", x.holding("secret"))
		}
	})
}
