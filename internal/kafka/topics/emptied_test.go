package topics

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// emptyings delete all rows of orders0 without its owner.
var emptyings = map[string]func(context.Context, *topicSite) error{
	"rm": func(ctx context.Context, x *topicSite) error {
		return sitetest.ErrOf(x.command().caller.Delete(ctx, orders0Stream, broker.DeleteOptions{Force: true}))
	},
	"prefix": func(ctx context.Context, x *topicSite) error {
		return sitetest.ErrOf(x.command().caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: "topics/", Force: true}))
	},
	"rm of release 0.6.0": func(ctx context.Context, x *topicSite) error { // when forced, it leaves the owner in place
		defer time.Sleep(broker.ReadLeaseTime)
		return sitetest.ErrOf(x.Node(nil).Catalog.DeleteStream(ctx, orders0Stream))
	},
	"trim": func(ctx context.Context, x *topicSite) error {
		last := sitetest.Must(x.Cat.Stream(ctx, orders0Stream))(x.T).Last
		return sitetest.ErrOf(x.command().caller.Trim(ctx, orders0Stream, broker.Position{Pos: last.Next()}, broker.DeleteOptions{}))
	},
	"topic retention": func(ctx context.Context, x *topicSite) error {
		err := x.command().AlterTopic(ctx, "orders", map[string]*string{"retention.ms": new("60000")}, false)
		x.Audit()
		return err
	},
	"shard retention": func(ctx context.Context, x *topicSite) error {
		row := sitetest.Must(x.Cat.Chain(ctx, segment.Chain{Epoch: 1}))(x.T)
		mark := catalog.Watermark{Chain: row.Chain, Seq: row.NextSeq - 1, Segment: row.AbsorbedEnd - 1, Term: row.Term}
		cat := x.Node(nil).Catalog
		sitetest.Must(cat.RaiseWatermark(ctx, mark))(x.T)
		return journal.RecordWatermark(ctx, cat, row.Chain)
	},
}

// crashWithUnsavedEnd leaves five records in orders0.
func (x *topicSite) crashWithUnsavedEnd() {
	w := x.start()
	w.create("orders", 1)
	w.Write(orders0Stream, localtier.AckShared, 5, 10)
	w.Kill()
	time.Sleep(2 * localtier.DefaultLeaseTime)
}

func TestEmptiedPartitionKeepsItsOffsets(t *testing.T) {
	for by, empty := range emptyings {
		for _, event := range []string{"takeover", "reshard", "rebuild"} {
			t.Run(by+" and "+event, func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					if x.crashWithUnsavedEnd(); event == "reshard" {
						x.Reshard(2)
					}
					if x.Must(empty(t.Context(), x)); event == "rebuild" {
						x.Rebuild(false)
					}
					x.start().wantRange(5, 5)
				})
			})
		}
	}
}

func TestOldForcedDeleteOfUnpublishedRecordsKeepsTheOffsets(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.Write("other", localtier.AckLocal, 10, 10) // an estimate would count these rows
		w.Write(orders0Stream, localtier.AckLocal, 2, 10)
		w.Kill()
		time.Sleep(2 * localtier.DefaultLeaseTime)
		x.storeOldDelete(stranded.Name(orders0Stream), "committed")
		x.NextDir = w.Dir
		w = x.start()
		time.Sleep(time.Minute)
		w.wantRange(7, 7)
	})
}

// interrupted returns the site's catalog, which runs event once, before the first call that matches.
func (x *topicSite) interrupted(matches func(verbs.Verb) bool, event func()) catalog.Catalog {
	var once sync.Once
	return verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if matches(v) {
			once.Do(event)
		}
		return do(ctx)
	})
}

func commitsDelete(v verbs.Verb) bool { return v.Name == "TrimStreams" || v.Name == "DeleteStream" }

func TestDeleteSparesRowsAfterTheSavedEnd(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashWithUnsavedEnd()
		cat := x.interrupted(commitsDelete, func() {
			w := x.start()
			w.Write(orders0Stream, localtier.AckShared, 2, 10)
			w.Kill()
		})
		sitetest.Must(journal.New(cat, x.Classes).Catalog().DeleteStream(t.Context(), orders0Stream))(t)
		x.start().wantRange(5, 7)
	})
}

func TestDeleteFailsIfAFailoverLosesTheSavedEnd(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashWithUnsavedEnd()
		db := x.Cat.(*memory.Catalog)
		standby := db.Snapshot()
		cat := x.interrupted(commitsDelete, func() { db.Restore(standby) })
		x.Want(sitetest.ErrOf(journal.New(cat, x.Classes).Catalog().DeleteStream(t.Context(), orders0Stream)), catalog.ErrUnavailable)
		x.start().wantRange(0, 5)
	})
}

func TestDeleteDuringTheSearchForAnEndLeavesNoGap(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashWithUnsavedEnd()
		plansLastRow := func(v verbs.Verb) bool {
			return v.Name == "Plan" && v.About[0].(catalog.PlanRequest).From != segment.Pos{}
		}
		cat := x.interrupted(plansLastRow, func() { x.Must(emptyings["trim"](t.Context(), x)) })
		finder := topic.Finder{Catalog: cat, Classes: x.Classes, Prefix: topic.DefaultPrefix}
		if end := sitetest.Must(finder.End(t.Context(), orders0Stream))(t); end.Next != 5 {
			t.Errorf("the end is %+v, want offset 5", end)
		}
	})
}

func TestCorruptLastRowCanBeDeleted(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.crashWithUnsavedEnd()
		plan := sitetest.Must(x.Cat.Plan(t.Context(), catalog.PlanRequest{Stream: orders0Stream, Limit: 1}))(t)
		x.Bucket.Tamper(plan.Refs[0].Key, func(body []byte) []byte { return make([]byte, len(body)) })
		x.Must(emptyings["trim"](t.Context(), x))
	})
}
