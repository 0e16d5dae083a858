package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/localtier"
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
