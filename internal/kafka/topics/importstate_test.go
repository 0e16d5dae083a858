package topics

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
)

func (x *topicSite) setImport(s *Session, state string) error {
	return s.AlterTopic(x.T.Context(), "orders", map[string]*string{importwire.Config: &state}, false)
}

func newImport(name string, partitions int32) NewTopic {
	return NewTopic{Name: name, Partitions: partitions, Configs: map[string]string{importwire.Config: "copying a"}}
}

// importOffsets imports a record without a key for each offset, from the source "a".
func importOffsets(ctx context.Context, s *Session, p Partition, from, to int64) error {
	span := topic.Imported{From: from, To: to}
	for offset := from; offset < to; offset++ {
		span.Batches = append(span.Batches, topic.Batch{Records: []topic.Record{{Offset: offset}}})
	}
	pending, err := s.Import(ctx, Import{Topic: p.Topic, Partition: p.Index, Source: "a", Imported: span})
	if err != nil {
		return err
	}
	return sitetest.ErrOf(pending.Wait(ctx))
}

func TestImportTransitions(t *testing.T) {
	for final, other := range map[string]string{"finished a": "abandoned a", "abandoned a": "finished a"} {
		t.Run(final, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				w.create("orders", 1)
				x.Want(x.setImport(w.Session, "copying"), ErrTopicConfig)
				x.Want(x.setImport(w.Session, final), ErrImport)
				x.Must(x.setImport(w.Session, "copying a"))
				x.Must(importOffsets(t.Context(), w.Session, orders0, 0, 2))
				x.Must(x.setImport(w.Session, "copying a"))
				x.Want(x.setImport(w.Session, "copying b"), ErrImport)
				x.Want(x.setImport(w.Session, "finished b"), ErrImport)
				x.Must(x.setImport(w.Session, final))
				x.Must(x.setImport(w.Session, final))
				w.Kill()
				x.Rebuild(false)
				w = x.start()
				x.Want(x.setImport(w.Session, other), ErrImport)
				x.Want(x.setImport(w.Session, "copying a"), ErrImport)
				w.produce(1)
			})
		})
	}
}

func TestImportRefusesATopicThatHadRecords(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		w.produce(1)
		time.Sleep(5 * time.Second)
		x.Want(x.setImport(x.command(), "copying a"), ErrImport)
		sitetest.Must(w.DeleteRecords(ctx, orders0, Latest))(t)
		x.Want(x.setImport(x.command(), "copying a"), ErrImport)
		x.Must(w.DeleteTopic(ctx, "orders"))
		sitetest.Must(w.CreateTopic(ctx, newImport("orders", 1)))(t)
		x.Must(importOffsets(ctx, w.Session, orders0, 0, 2))
		x.Must(x.setImport(w.Session, "finished a"))
		w.wantRange(0, 2)
	})
}

func TestImportRefusesAPartitionWithARacingRecord(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 2)
		time.Sleep(topicsPoll * 3 / 2)
		x.Must(w.CheckProduce(ctx, Produce{Topic: "orders"}))
		x.Must(x.setImport(x.command(), "copying a"))
		w.produce(1) // the writer has not polled yet
		for range 2 {
			x.Must(importOffsets(ctx, w.Session, Partition{"orders", 1}, 0, 0))
			x.Want(importOffsets(ctx, w.Session, orders0, 1, 2), ErrImport)
			w.Stop()
			w = x.start()
		}
		x.Must(x.setImport(w.Session, "abandoned a"))
		w.wantRange(0, 1)
	})
}

func TestImportRefusalsUseTheCurrentState(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		time.Sleep(topicsPoll * 3 / 2)
		x.Want(importOffsets(ctx, w.Session, orders0, 0, 1), ErrImport)
		x.Must(x.setImport(x.command(), "copying a"))
		x.Must(importOffsets(ctx, w.Session, orders0, 0, 1))
		x.Want(w.CheckProduce(ctx, Produce{Topic: "orders"}), topic.ErrImporting)
		request := Produce{Topic: "orders", Arrived: time.Now()}
		for range 100 {
			x.Want(w.CheckProduce(x.Counted(), request), topic.ErrImporting)
		}
		if n := x.Queries.Load(); n != 1 {
			t.Errorf("the refusals of one request made %d queries", n)
		}
		x.Must(x.setImport(x.command(), "finished a"))
		w.produce(1)
		x.Want(importOffsets(ctx, w.Session, orders0, 2, 3), ErrImport)
	})
}

func TestImportClaimsPartitionsTogether(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		var all []NewTopic
		for i := range 50 {
			all = append(all, newImport(fmt.Sprint("t", i), 4))
		}
		w.CreateTopics(ctx, all)
		x.Must(w.AddPartitions(ctx, "t0", 5, false))
		if got := sitetest.Must(w.Definition(ctx, "t0"))(t).Unclaimed; len(got) != 5 {
			t.Errorf("the unclaimed partitions are %v", got)
		}
		x.Must(importOffsets(ctx, w.Session, Partition{"t0", 4}, 0, 0))
		puts := x.Puts.Load()
		for i := range 200 {
			x.Must(importOffsets(x.Counted(), w.Session, Partition{all[i/4].Name, int32(i % 4)}, 0, 0))
		}
		if puts, queries := x.Puts.Load()-puts, x.Queries.Load(); puts != 0 || queries != 0 {
			t.Errorf("the other partitions needed %d PUTs and %d queries", puts, queries)
		}
	})
}

func TestImportJournalsAnInterruptedClaim(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "UpdateState" && v.About[0] == statetable.Journal+"number" && failing.Load() {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		ctx, w := t.Context(), x.start()
		sitetest.Must(w.CreateTopic(ctx, newImport("orders", 1)))(t)
		failing.Store(true)
		for range 2 {
			x.Want(importOffsets(ctx, w.Session, orders0, 0, 1), catalog.ErrUnavailable)
		}
		failing.Store(false)
		x.Must(importOffsets(ctx, w.Session, orders0, 0, 1))
		w.Kill()
		x.Rebuild(false)
		x.Must(importOffsets(ctx, x.start().Session, orders0, 1, 2))
	})
}

func TestImportNeedsTheRightToAlterConfigs(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w, compacted := t.Context(), x.start(), newImport("orders", 1)
		compacted.Configs[cleanupConfig] = "compact"
		x.Want(sitetest.ErrOf(w.asAlice(acl.Create).CreateTopic(ctx, compacted)), access.ErrForbidden)
		sitetest.Must(w.asAlice(acl.Create, acl.AlterConfigs).CreateTopic(ctx, compacted))(t)
		x.Want(importOffsets(ctx, w.asAlice(acl.Write), orders0, 0, 3), access.ErrForbidden)
		x.Want(importOffsets(ctx, w.asAlice(acl.AlterConfigs), orders0, 0, 3), access.ErrForbidden)
		x.Must(importOffsets(ctx, w.asAlice(acl.Write, acl.AlterConfigs), orders0, 0, 3))
		x.Want(sitetest.ErrOf(w.asAlice(acl.Delete).DeleteRecords(ctx, orders0, 1)), ErrCompacted)
		sitetest.Must(w.asAlice(acl.Delete, acl.AlterConfigs).DeleteRecords(ctx, orders0, 1))(t)
		x.Must(x.setImport(w.asAlice(acl.AlterConfigs), "finished a"))
		x.Want(sitetest.ErrOf(w.DeleteRecords(ctx, orders0, 2)), ErrCompacted)
		w.wantRange(1, 3)
	})
}
