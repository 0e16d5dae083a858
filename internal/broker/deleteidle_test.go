package broker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const idleTime = 10 * time.Minute

// idleSite has an idle rule for wf/. Its writers upload only when they must.
type idleSite struct {
	*sitetest.Site
	// aroundDelete, if set, runs in place of the next commit of a delete.
	aroundDelete atomic.Pointer[func(ctx context.Context, commit func(context.Context) error) error]
}

type idleWriter struct {
	*sitetest.Writer
	*broker.Broker
}

func withIdleRule(t *testing.T, shards uint32, test func(*testing.T, *idleSite)) {
	sitetest.Run(t, shards, func(t *testing.T, site *sitetest.Site) {
		x := &idleSite{Site: site}
		x.SegmentAge = 24 * time.Hour
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name != "TrimStreams" && v.Name != "DeleteStream" {
				return do(ctx)
			}
			if around := x.aroundDelete.Swap(nil); around != nil {
				return (*around)(ctx, do)
			}
			return do(ctx)
		})
		x.Must(x.manager().ChangeRule(t.Context(), streamops.RuleChange{Prefix: "wf/", Age: idleTime, Idle: true}))
		test(t, x)
	})
}

func (x *idleSite) manager() *streamops.Manager {
	return streamops.New(x.Node(nil).Catalog, x.Classes, nil)
}

func (x *idleSite) start() (w idleWriter) {
	w.Writer = x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		w.Broker = sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{}))(x.T)
		w.Serve(log, top)
		return []sitetest.Task{func(ctx context.Context) { _ = w.DeleteIdleStreams(ctx) }}
	})
	return w
}

// scan is an auditor's pass.
func (x *idleSite) scan() {
	x.T.Helper()
	sitetest.Must(x.manager().Expire(x.T.Context(), context.Cause))(x.T)
}

// expire also gives the owners time to act.
func (x *idleSite) expire() {
	x.T.Helper()
	x.scan()
	time.Sleep(time.Minute + time.Second)
}

func (x *idleSite) wantDeleted(stream string, want bool) {
	x.T.Helper()
	s := sitetest.Must(x.Cat.Stream(x.T.Context(), stream))(x.T)
	if whole := s.LiveFrom == (segment.Pos{}); s.Deleted != want || whole == want {
		x.T.Fatalf("stream %q is %+v; want deleted: %t", stream, s, want)
	}
}

func (w idleWriter) write(t *testing.T, stream string, ack localtier.Ack, rows int) {
	t.Helper()
	sitetest.Must(w.Log.Append(t.Context(), stream, make([]segment.Row, rows), ack))(t)
}

func (w idleWriter) appendIf(ctx context.Context, stream, last string) error {
	_, err := w.Log.AppendWith(ctx, stream, []segment.Row{{Payload: []byte("next")}}, localtier.AppendOptions{Ack: localtier.AckLocal, IfLast: last})
	return err
}

func TestIdleExpiryKeepsAStreamWithUnpublishedRows(t *testing.T) {
	for _, ack := range []localtier.Ack{localtier.AckLocal, localtier.AckMirrored} {
		withIdleRule(t, 2, func(t *testing.T, x *idleSite) {
			x.EnableMirror()
			w := x.start()
			for _, stream := range []string{"wf/done", "wf/running", "other"} {
				w.write(t, stream, localtier.AckShared, 2)
			}
			time.Sleep(idleTime + time.Minute)
			w.write(t, "wf/running", ack, 1)
			due := sitetest.Must(w.As(broker.Caller{}).PreviewRule(t.Context(), streamops.RuleChange{Prefix: "wf/", Age: idleTime, Idle: true}))(t)
			if due.Streams != 1 || due.Rows != 2 {
				t.Errorf("preview: %+v, want the 2 rows of one stream", due)
			}
			x.expire()
			x.wantDeleted("wf/done", true)
			x.wantDeleted("wf/running", false)
			x.Must(w.Log.Flush(t.Context()))
			time.Sleep(idleTime + time.Minute)
			x.expire()
			x.wantDeleted("wf/running", true)
			x.wantDeleted("other", false)
		})
	}
}

func TestIdleExpiryWaitsForTheSuccessorOfADeadOwner(t *testing.T) {
	withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
		x.EnableMirror()
		w := x.start()
		w.write(t, "wf/done", localtier.AckShared, 1)
		w.write(t, "wf/running", localtier.AckShared, 1)
		time.Sleep(2 * idleTime)
		w.write(t, "wf/running", localtier.AckMirrored, 1)
		w.Kill()
		x.expire()
		x.wantDeleted("wf/done", false)
		x.start()
		time.Sleep(time.Minute)
		x.wantDeleted("wf/done", true)
		x.wantDeleted("wf/running", false)
	})
}

func TestIdleTimeStartsAgainWhenAppendsMayBeMissing(t *testing.T) {
	for name, lose := range map[string]func(*idleSite){"takeover": func(*idleSite) {}, "rebuild": func(x *idleSite) { x.Rebuild(false) }} {
		t.Run(name, func(t *testing.T) {
			withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
				w := x.start()
				w.write(t, "wf/a", localtier.AckShared, 1)
				time.Sleep(2 * idleTime)
				w.write(t, "wf/a", localtier.AckLocal, 1)
				w.Kill()
				lose(x)
				x.start()
				x.expire()
				x.wantDeleted("wf/a", false)
				time.Sleep(idleTime)
				x.expire()
				x.wantDeleted("wf/a", true)
			})
		})
	}
}

func TestIdleExpiryAcrossAReshardAndARebuild(t *testing.T) {
	withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
		w := x.start()
		names := []string{"wf/a", "wf/b", "wf/c", "wf/d", "wf/running"}
		for _, name := range names {
			w.write(t, name, localtier.AckShared, 1)
		}
		w.Kill() // so that the requests are left for a chain that is then closed
		time.Sleep(2 * idleTime)
		x.scan()
		x.Reshard(3)
		w = x.start()
		w.write(t, "wf/running", localtier.AckLocal, 1)
		x.expire()
		if left := sitetest.Must(catalog.AllState(t.Context(), x.Cat, statetable.Idle))(t); len(left) > 0 {
			t.Errorf("%d requests are left", len(left))
		}
		w.Stop()
		x.Rebuild(false)
		for _, name := range names {
			x.wantDeleted(name, name != "wf/running")
		}
		if rule := sitetest.Must(x.manager().Rules(t.Context()))(t).Rule("wf/"); !rule.Idle || rule.Age != idleTime {
			t.Errorf("after the rebuild, the rule is %+v", rule)
		}
	})
}

func TestIdleExpiryDuringAReshardAsksTheOldEpochsOwner(t *testing.T) {
	withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
		w := x.start()
		w.write(t, "wf/done", localtier.AckShared, 1)
		w.write(t, "wf/running", localtier.AckShared, 1)
		next := x.Newest()
		next.Epoch, next.State = next.Epoch+1, catalog.TopologyOpening
		sitetest.Must(x.Cat.EnsureTopology(t.Context(), next))(t)
		time.Sleep(2 * idleTime)
		w.write(t, "wf/running", localtier.AckLocal, 1)
		x.expire()
		x.wantDeleted("wf/done", true)
		x.wantDeleted("wf/running", false)
	})
}

func TestAuditorDeletesIdleStreamsAfterACleanStop(t *testing.T) {
	withIdleRule(t, 2, func(t *testing.T, x *idleSite) {
		w := x.start()
		w.write(t, "wf/a", localtier.AckLocal, 1)
		x.Must(w.As(broker.Caller{}).SetProtection(t.Context(), "wf/", true)) // retention still applies
		w.Stop()
		time.Sleep(2 * idleTime)
		x.scan()
		x.wantDeleted("wf/a", true)
	})
}

func TestAppendWaitsWhileAnIdleDeleteIsInDoubt(t *testing.T) {
	withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
		w := x.start()
		w.write(t, "wf/a", localtier.AckShared, 1)
		time.Sleep(2 * idleTime)
		appended, late := make(chan error, 1), make(chan func() error, 1)
		x.aroundDelete.Store(new(func(ctx context.Context, commit func(context.Context) error) error {
			go func() { appended <- w.appendIf(t.Context(), "wf/a", "1.1") }()
			late <- func() error { return commit(ctx) }
			return catalog.ErrAmbiguous
		}))
		x.expire()
		x.Want(<-appended, localtier.ErrCondition)
		x.Must(w.appendIf(t.Context(), "wf/a", "none"))
		x.Must(w.Log.Flush(t.Context()))
		x.Must((<-late)())
		if s := sitetest.Must(x.Cat.Stream(t.Context(), "wf/a"))(t); s.Deleted || s.LiveFrom != s.Last {
			t.Errorf("the new stream is %+v, want its one row", s)
		}
	})
}

func TestReplacedOwnerDeletesNothing(t *testing.T) {
	for name, remove := range map[string]func(*idleSite, *broker.Session) error{
		"by name": func(x *idleSite, s *broker.Session) error {
			return sitetest.ErrOf(s.Delete(x.T.Context(), "wf/a", broker.DeleteOptions{}))
		},
		"by prefix": func(x *idleSite, s *broker.Session) error {
			return sitetest.ErrOf(s.DeletePrefix(x.T.Context(), broker.PrefixDelete{Prefix: "wf/"}))
		},
		"as idle": func(x *idleSite, _ *broker.Session) error {
			x.expire()
			return errors.New("nobody waits for a result")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
				w := x.start()
				w.write(t, "wf/a", localtier.AckShared, 1)
				time.Sleep(2 * idleTime)
				x.aroundDelete.Store(new(func(ctx context.Context, commit func(context.Context) error) error {
					x.start().write(t, "wf/a", localtier.AckShared, 1)
					return commit(ctx)
				}))
				if err := remove(x, w.As(broker.Caller{})); err == nil {
					t.Error("the delete succeeded")
				}
				if x.aroundDelete.Load() != nil {
					t.Fatal("the owner did not reach its commit")
				}
				x.wantDeleted("wf/a", false)
			})
		})
	}
}

func TestIdleExpiryUploadsPerBatch(t *testing.T) {
	withIdleRule(t, 4, func(t *testing.T, x *idleSite) {
		const streams, batches, putsPerBatch = 2500, 4, 4
		w := x.start()
		appends := make([]localtier.StreamAppend, streams)
		for i := range appends {
			appends[i] = localtier.StreamAppend{Stream: fmt.Sprint("wf/", i), Rows: []segment.Row{{Payload: []byte("x")}}}
		}
		w.Log.AppendMany(t.Context(), appends)
		x.Must(w.Log.Flush(t.Context()))
		time.Sleep(2 * idleTime)
		before := x.Puts.Load()
		x.expire()
		stored := sitetest.Must(x.Cat.Streams(t.Context(), "", catalog.MaxPage))(t)
		if len(stored) != streams || slices.ContainsFunc(stored, func(s catalog.Stream) bool { return !s.Deleted }) {
			t.Fatalf("not all of %d streams are deleted", len(stored))
		}
		if puts := x.Puts.Load() - before; puts > batches*putsPerBatch {
			t.Errorf("%d uploads, want at most %d", puts, batches*putsPerBatch)
		}
	})
}

// ended runs a read, and returns how many rows it had and its error, once it has ended.
func ended(rows func(yield func(broker.Row, error) bool)) func() (n int, err error) {
	var count atomic.Int64
	done := make(chan error, 1)
	go func() {
		for _, err := range rows {
			if err != nil {
				done <- err
				return
			}
			count.Add(1)
		}
	}()
	synctest.Wait()
	return func() (int, error) {
		select {
		case err := <-done:
			return int(count.Load()), err
		default:
			return int(count.Load()), nil
		}
	}
}

func TestCaughtUpFollowersAreToldOfADelete(t *testing.T) {
	for name, remove := range map[string]func(*idleSite, *broker.Session){
		"by name": func(x *idleSite, s *broker.Session) {
			sitetest.Must(s.Delete(x.T.Context(), "wf/a", broker.DeleteOptions{}))(x.T)
		},
		"by prefix": func(x *idleSite, s *broker.Session) {
			sitetest.Must(s.DeletePrefix(x.T.Context(), broker.PrefixDelete{Prefix: "wf/"}))(x.T)
		},
		"as idle": func(x *idleSite, _ *broker.Session) {
			x.scan()
			time.Sleep(2 * time.Second)
			synctest.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
				x.EnableMirror()
				w := x.start()
				reader := sitetest.Must(broker.New(x.Node(nil), broker.RoleReader, broker.Options{}))(t)
				x.Must(reader.Refresh(t.Context()))
				w.write(t, "wf/a", localtier.AckShared, 2)
				time.Sleep(2 * idleTime)
				w.write(t, "busy", localtier.AckMirrored, 1)
				ctx, stop := context.WithCancel(t.Context())
				defer synctest.Wait()
				defer stop()
				owner := w.As(broker.Caller{})
				follow := func(b *broker.Broker, r broker.Range) func() (int, error) {
					return ended(b.As(broker.Caller{}).FollowRows(ctx, "wf/a", r, func(broker.Start) {}))
				}
				want := func(what string, result func() (int, error), rows int, kind error) {
					t.Helper()
					if n, err := result(); n != rows || !errors.Is(err, kind) {
						t.Errorf("%s: %d rows and %v, want %d and %v", what, n, err, rows, kind)
					}
				}
				atOwner, atReader := follow(w.Broker, broker.Range{}), follow(reader, broker.Range{})
				atEnd := follow(w.Broker, broker.Range{FromEnd: true})
				time.Sleep(2 * time.Second)

				remove(x, owner)
				later := follow(w.Broker, broker.Range{})
				w.write(t, "wf/a", localtier.AckMirrored, 1)
				time.Sleep(2 * time.Second)
				want("at the owner", atOwner, 2, coldload.ErrDeleted)
				want("at a reader", atReader, 2, coldload.ErrDeleted)
				want("from the end", atEnd, 0, coldload.ErrDeleted)
				want("begun after the delete", later, 1, nil)
				last := segment.Pos{Epoch: 1, Seq: 2}
				want("resumed", follow(w.Broker, broker.Range{From: last.Next(), Resumed: true}), 0, coldload.ErrDeleted)
			})
		})
	}
}

func TestReaderTellsADeleteFromATrimBetweenTwoPolls(t *testing.T) {
	for _, removal := range []string{"trim", "delete", "idle"} {
		withIdleRule(t, 1, func(t *testing.T, x *idleSite) {
			w := x.start()
			reader := sitetest.Must(broker.New(x.Node(nil), broker.RoleReader, broker.Options{FollowPoll: time.Hour}))(t)
			x.Must(reader.Refresh(t.Context()))
			w.write(t, "wf/a", localtier.AckShared, 1)
			time.Sleep(2 * idleTime)
			ctx, stop := context.WithCancel(t.Context())
			defer synctest.Wait()
			defer stop()
			result := ended(reader.As(broker.Caller{}).FollowRows(ctx, "wf/a", broker.Range{}, func(broker.Start) {}))
			wantRows, want := 1, coldload.ErrDeleted
			switch owner := w.As(broker.Caller{}); removal {
			case "trim":
				sitetest.Must(owner.Trim(ctx, "wf/a", broker.Position{Pos: segment.Pos{Epoch: 1, Seq: 2}}, broker.DeleteOptions{}))(t)
				wantRows, want = 2, nil
			case "delete":
				sitetest.Must(owner.Delete(ctx, "wf/a", broker.DeleteOptions{}))(t)
			default:
				x.expire()
			}
			w.write(t, "wf/a", localtier.AckShared, 1)
			time.Sleep(time.Hour)
			if rows, err := result(); rows != wantRows || !errors.Is(err, want) {
				t.Errorf("%s: %d rows and %v, want %d and %v", removal, rows, err, wantRows, want)
			}
		})
	}
}
