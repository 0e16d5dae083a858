package topics

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/verbs"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// failJournal makes the journal entries of new processes fail while fails returns true.
func (x *topicSite) failJournal(fails func() bool) {
	x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == "UpdateState" && v.About[0] == statetable.Journal+"number" && fails() {
			return catalog.ErrUnavailable
		}
		return do(ctx)
	})
}

func TestRepeatedDeleteSurvivesARebuild(t *testing.T) {
	for name, request := range map[string]func(context.Context, *Session) error{
		"records": func(ctx context.Context, s *Session) error { return sitetest.ErrOf(s.DeleteRecords(ctx, orders0, 2)) },
		"prefix": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: orders0Stream}))
		},
		"time": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.TrimBefore(ctx, orders0Stream, time.Now().Add(time.Hour), broker.DeleteOptions{}))
		},
	} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			var failing atomic.Bool
			x.failJournal(failing.Load)
			w := x.start()
			w.create("orders", 1)
			w.Write(orders0Stream, localtier.AckShared, 5, 10)
			failing.Store(true)
			x.Want(sitetest.ErrOf(w.caller.Delete(t.Context(), orders0Stream, broker.DeleteOptions{})), catalog.ErrUnavailable)
			failing.Store(false)
			x.Must(request(t.Context(), w.Session))
			w.Kill()
			x.Rebuild(false)
			if got := x.start().fetch(0); got.Count > 0 {
				t.Errorf("by %s: %d records are back", name, got.Count)
			}
		})
	}
}

func TestRebuildAfterAnUnjournaledStepOfADeletion(t *testing.T) {
	for _, markIsJournaled := range []bool{true, false} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			ctx, observer := t.Context(), x.command()
			var failing, watching atomic.Bool
			x.failJournal(func() bool {
				def, _ := observer.Definition(ctx, "orders")
				return failing.Swap(false) || watching.Load() && (!def.Deleting || !markIsJournaled && len(def.Pending) == 0)
			})
			w := x.start()
			w.create("orders", 1)
			w.Write(orders0Stream, localtier.AckShared, 5, 10)
			failing.Store(!markIsJournaled)
			watching.Store(true)
			_ = w.DeleteTopic(ctx, "orders") // it continues in the background
			time.Sleep(3 * topicsPoll)
			var added int64
			if markIsJournaled {
				x.Want(sitetest.ErrOf(w.CreateTopic(ctx, NewTopic{Name: "orders", Partitions: 1})), catalog.ErrUnavailable)
				added = 2
				w.Write(orders0Stream, localtier.AckShared, int(added), 10)
			}
			w.Kill()
			x.Rebuild(false)
			w = x.start()
			time.Sleep(3 * topicsPoll)
			w.create("orders", 1)
			w.wantRange(0, added)
		})
	}
}

func TestDeletionWaitsForAWriterThatDidNotStopCleanly(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Kill()
		time.Sleep(2 * localtier.DefaultLeaseTime)
		x.Want(x.command().DeleteTopic(t.Context(), "orders"), ErrTopicDeleting)
	})
}

func TestDeleteRecordsCoversQuarantinedOnes(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 1, 10)
		fork := segment.Pos{Epoch: 1, Seq: sitetest.Must(x.Cat.Chain(t.Context(), segment.Chain{Epoch: 1}))(t).NextSeq}
		w.appendLocal(orders0Stream)
		w.Kill()
		sitetest.Must(x.start().DeleteRecords(t.Context(), orders0, Latest))(t)
		if d := sitetest.Must(stranded.DeletionOf(t.Context(), catalog.StateOf(x.Cat), orders0Stream))(t); !d.Covers(fork, 1) {
			t.Errorf("salvage would restore the record: %+v", d)
		}
	})
}
