package topics

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// requestKey marks the context of the request under test.
type requestKey struct{}

// failover restores a snapshot just before one catalog call of a request.
type failover struct {
	db      *memory.Catalog
	standby *memory.Snapshot
	at      int64
	// then runs once, after that call or a later one.
	then  func()
	delay int64
	calls atomic.Int64
}

func (f *failover) happened() bool { return f.calls.Load() >= f.at }

func (f *failover) around(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
	if ctx.Value(requestKey{}) == nil {
		return do(ctx)
	}
	n := f.calls.Add(1)
	if n == f.at {
		f.db.Restore(f.standby)
	}
	if f.then != nil && n == f.at+f.delay {
		defer f.then()
	}
	return do(ctx)
}

// replayAfter registers the lost slots again after so many further calls, as the auditor's absorb-check does.
func (f *failover) replayAfter(x *topicSite, calls int64) {
	f.delay, f.then = calls, func() {
		bucket := absorb.Bucket{Set: x.Classes[string(segment.ClassStandard)], Class: segment.ClassStandard}
		if _, err := absorb.All(x.T.Context(), f.db, bucket, segment.Chain{Epoch: 1}, absorb.Caller{}); err != nil {
			x.T.Error(err)
		}
	}
}

// atEachCall runs a test with the failover before the request's first catalog call, then its second,
// and so on. The test sets the snapshot, and makes the request with ctx.
func atEachCall(t *testing.T, test func(ctx context.Context, x *topicSite, f *failover)) {
	for at, more := int64(1), true; more && !t.Failed(); at++ {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			f := &failover{db: x.Cat.(*memory.Catalog), at: at}
			x.Cat = verbs.Around(f.db, f.around)
			test(context.WithValue(t.Context(), requestKey{}, true), x, f)
			if more = f.happened(); !more && at == 1 {
				t.Error("the request made no catalog call")
			}
		})
	}
}

// wantAtMost fails if a rebuild leaves more than n records.
func (x *topicSite) wantAtMost(w *topicWriter, f *failover, n int) {
	x.T.Helper()
	w.Kill()
	x.Rebuild(false)
	_, rows := x.command().caller.Read(x.T.Context(), orders0Stream, broker.Range{})
	left := 0
	for _, err := range rows {
		if err == nil {
			left++
		} else if !chainread.IsAbsent(err) {
			x.T.Fatal(err)
		}
	}
	if left > n {
		x.T.Errorf("after a failover at call %d, %d records are left, want at most %d", f.at, left, n)
	}
}

func TestDeleteCoversASlotThatAnotherProcessRegistersAgain(t *testing.T) {
	effort.Long(t)
	for by, request := range map[string]func(context.Context, *Session) error{
		"name": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.Delete(ctx, orders0Stream, broker.DeleteOptions{}))
		},
		"prefix": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: orders0Stream}))
		},
		"time": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.TrimBefore(ctx, orders0Stream, time.Now().Add(time.Hour), broker.DeleteOptions{}))
		},
	} {
		t.Run(by, func(t *testing.T) {
			atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
				w := x.start()
				w.create("orders", 1)
				w.Write(orders0Stream, localtier.AckShared, 5, 10)
				f.standby = f.db.Snapshot()
				w.Write(orders0Stream, localtier.AckShared, 1, 10)
				f.replayAfter(x, 3)
				if request(ctx, w.Session) == nil {
					x.wantAtMost(w, f, 0)
				}
			})
		})
	}
}

func TestRepeatedDeleteFailsIfAFailoverLosesTheFirst(t *testing.T) {
	effort.Long(t)
	for by, request := range map[string]func(context.Context, *Session) error{
		"records": func(ctx context.Context, s *Session) error { return sitetest.ErrOf(s.DeleteRecords(ctx, orders0, 2)) },
		"time": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.TrimBefore(ctx, orders0Stream, time.Now().Add(time.Hour), broker.DeleteOptions{}))
		},
	} {
		t.Run(by, func(t *testing.T) {
			atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
				w := x.start()
				w.create("orders", 1)
				w.Write(orders0Stream, localtier.AckShared, 5, 10)
				f.standby = f.db.Snapshot()
				sitetest.Must(f.db.DeleteStream(x.T.Context(), orders0Stream))(x.T) // an attempt that was not journaled
				if request(ctx, w.Session) == nil {
					x.wantAtMost(w, f, 3)
				}
			})
		})
	}
}

func TestRepeatedPrefixDeleteLeavesTheStreamDeletedAfterAFailover(t *testing.T) {
	const stream = "jobs/1"
	atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
		w := x.start()
		w.Write(stream, localtier.AckShared, 5, 10)
		f.standby = f.db.Snapshot()
		sitetest.Must(f.db.DeleteStream(x.T.Context(), stream))(x.T) // an attempt that was not journaled
		if _, err := w.broker.Parts().Streams.DeletePrefix(ctx, "jobs/", streamops.DeleteOptions{}); err != nil {
			return
		}
		if s := sitetest.Must(f.db.Stream(x.T.Context(), stream))(x.T); !s.Deleted {
			x.T.Errorf("after a failover at call %d, the stream is not deleted: %+v", f.at, s)
		}
	})
}

func TestDeleteRecordsCoversSlotsThatAFailoverLost(t *testing.T) {
	effort.Long(t)
	for _, kept := range []int{0, 5} {
		atEachCall(t, func(ctx context.Context, x *topicSite, f *failover) {
			w := x.start()
			w.create("orders", 1)
			if kept > 0 {
				w.Write(orders0Stream, localtier.AckShared, kept, 10)
			}
			f.standby = f.db.Snapshot()
			w.Write(orders0Stream, localtier.AckShared, 5, 10)
			w.Write(orders0Stream, localtier.AckShared, 1, 10)
			time.Sleep(3 * time.Minute) // the writer removes its copies
			if _, err := w.DeleteRecords(ctx, orders0, int64(kept+2)); err == nil {
				x.wantAtMost(w, f, 4)
			}
		})
	}
}
