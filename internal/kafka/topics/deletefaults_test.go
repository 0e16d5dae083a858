package topics

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/stranded"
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
		if d := sitetest.Must(stranded.DeletionOf(t.Context(), x.Cat, orders0Stream))(t); !d.Covers(fork, 1) {
			t.Errorf("salvage would restore the record: %+v", d)
		}
	})
}

func TestDeleteOfExpiredRecordsSurvivesARebuild(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		x.expireShard()
		w.Write(orders0Stream, localtier.AckShared, 3, 10)
		sitetest.Must(w.DeleteRecords(t.Context(), orders0, 2))(t)
		w.Kill()
		x.Rebuild(false)
		x.start().wantRange(5, 8)
	})
}

func TestDeleteCoversSlotsThatAFailoverLost(t *testing.T) {
	for by, request := range map[string]func(context.Context, *broker.Session) error{
		"name": func(ctx context.Context, s *broker.Session) error {
			return sitetest.ErrOf(s.Delete(ctx, orders0Stream, broker.DeleteOptions{}))
		},
		"prefix": func(ctx context.Context, s *broker.Session) error {
			return sitetest.ErrOf(s.DeletePrefix(ctx, broker.PrefixDelete{Prefix: orders0Stream}))
		},
	} {
		for _, when := range []string{"before", "during", "during, with a replay"} {
			t.Run(by+" "+when, func(t *testing.T) {
				inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
					db := x.Cat.(*memory.Catalog)
					var standby atomic.Pointer[memory.Snapshot]
					x.Cat = verbs.Around(db, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
						if (v.Name == "DeleteStream" || v.Name == "TrimStreams") && standby.Load() != nil {
							if db.Restore(standby.Swap(nil)); when != "during" {
								defer time.Sleep(6 * time.Second)
							}
						}
						return do(ctx)
					})
					w := x.start()
					w.Write(orders0Stream, localtier.AckShared, 5, 10)
					standby.Store(db.Snapshot())
					w.Write(orders0Stream, localtier.AckShared, 1, 10)
					last := sitetest.Must(db.Stream(t.Context(), orders0Stream))(t).Last
					if when == "before" {
						db.Restore(standby.Swap(nil))
					}
					x.Want(request(t.Context(), w.caller), catalog.ErrUnavailable)
					time.Sleep(6 * time.Second) // the writer replays the slot
					x.Must(request(t.Context(), w.caller))
					if s := sitetest.Must(db.Stream(t.Context(), orders0Stream))(t); !s.Deleted || s.Last != last {
						t.Errorf("the stream is not deleted through its last row: %+v", s)
					}
				})
			})
		}
	}
}

// A topic's deletion restarts the offsets before it deletes the rows, so the partition looks empty meanwhile.
func TestDeleteRecordsDuringAnUnfinishedDeletion(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var w *topicWriter
		var racing atomic.Bool
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "TrimStreams" || v.Name == "DeleteStream" {
				return catalog.ErrUnavailable
			}
			err := do(ctx)
			readsTopic := v.Name == "GetStates" || v.Name == "GetState" && v.About[0] == topic.TopicKeys+"orders"
			if readsTopic && racing.Swap(false) && w.DeleteTopic(t.Context(), "orders") == nil {
				t.Error("the deletion finished without deleting rows")
			}
			return err
		})
		w = x.start()
		w.create("orders", 1)
		w.Write(orders0Stream, localtier.AckShared, 5, 10)
		w.wantLatest(5)
		synctest.Wait()
		racing.Store(true)
		x.Want(sitetest.ErrOf(w.DeleteRecords(t.Context(), orders0, Latest)), ErrNoTopic)
	})
}
