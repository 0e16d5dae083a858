package topics

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// appendInOutage appends a native row while the catalog does not respond.
func (w *topicWriter) appendInOutage(key []byte) error {
	w.x.QueryDelay.Store(int64(time.Hour))
	defer w.x.QueryDelay.Store(0)
	ctx, cancel := context.WithTimeout(w.x.Counted(), 5*time.Second)
	defer cancel()
	r := topic.Record{Key: key}
	return sitetest.ErrOf(w.Log.Append(ctx, orders0Stream, []segment.Row{{Txn: r.Explicit()}}, localtier.AckLocal))
}

func TestNativeAppendsToAnOpenTopicNeedNoCatalog(t *testing.T) {
	for name, open := range map[string]func(*topicWriter){
		"never imported": func(w *topicWriter) { w.create("orders", 1) },
		"finished": func(w *topicWriter) {
			w.createCopy(1)
			w.x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
			w.finishCopy()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w := x.start()
				open(w)
				pending := sitetest.Must(w.Produce(t.Context(), Produce{Topic: "orders", Batch: topic.Batch{Records: []topic.Record{{}}}}))(t)
				sitetest.Must(pending.Wait(t.Context()))(t)
				x.Must(w.appendInOutage([]byte("k")))
				if n := x.Queries.Load(); n != 0 {
					t.Errorf("a row with a key waited for %d queries", n)
				}
				x.Must(w.appendInOutage(nil))
				x.Must(w.appendInOutage(nil))
			})
		})
	}
}

func TestANewOwnerProtectsAnImportDuringAnOutage(t *testing.T) {
	inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
		w := x.start()
		w.createCopy(1)
		x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
		w.Stop()
		w = x.start()
		w.wantLatest(5)
		x.Want(w.appendInOutage([]byte("k")), context.DeadlineExceeded)
		x.Must(w.copyTo(1, offsetsIn(5, 9, 5)))
	})
}

func TestFirstNativeAppendJournalsTheEndOfAnImport(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		w := x.start()
		appendRow := func() error {
			return sitetest.ErrOf(w.Log.Append(t.Context(), orders0Stream, []segment.Row{{}}, localtier.AckShared))
		}
		w.createCopy(1)
		failing.Store(true)
		x.Want(setConfig(t, w.Session, importwire.Config, "finished source"), catalog.ErrUnavailable)
		w.Stop()
		w = x.start()
		w.wantLatest(0)
		x.Want(w.appendInOutage([]byte("k")), context.DeadlineExceeded)
		x.Want(appendRow(), catalog.ErrUnavailable)
		failing.Store(false)
		x.Must(appendRow())
		w.Kill()
		x.Rebuild(false)
		if got := sitetest.Must(x.start().Definition(t.Context(), "orders"))(t).Import; got.Phase != importwire.Finished {
			t.Errorf("the topic has accepted a native row, and its import is %q after a rebuild", got)
		}
	})
}

func TestACursorPassesAllTrailingHoles(t *testing.T) {
	for _, by := range []string{"ack", "pull"} {
		t.Run(by, func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				w, ctx, id := x.start(), t.Context(), streamops.CursorID{Stream: orders0Stream, Name: "c"}
				pull := func() (last broker.Position, failed error) {
					for row, err := range w.caller.PullCursor(ctx, id, broker.Range{}, 0) {
						last.Pos, failed = row.Pos(), err
					}
					return last, failed
				}
				w.createCopy(1)
				x.Must(w.copyTo(1, offsetsIn(0, 5, 1)))
				last := sitetest.Must(pull())(t)
				if by == "pull" {
					sitetest.Must(w.caller.AckCursor(ctx, id, last))(t)
				}
				for from := int64(5); from < 8; from++ {
					x.Must(w.copyTo(1, offsetsIn(from, from+1)))
				}
				if by == "pull" {
					sitetest.Must(pull())(t)
				} else {
					sitetest.Must(w.caller.AckCursor(ctx, id, last))(t)
				}
				x.Must(emptyings["trim"](ctx, x))
				sitetest.Must(pull())(t)

				x.Must(w.copyTo(1, offsetsIn(8, 12, 10))) // a missed record is still reported
				x.Must(emptyings["trim"](ctx, x))
				x.Want(sitetest.ErrOf(pull()), coldload.ErrTrimmed)
			})
		})
	}
}
