package topics

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/failovertest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func sweepFailovers(t *testing.T, test func(ctx context.Context, x *topicSite, f *failovertest.Failover)) {
	failovertest.Sweep(t, func(t *testing.T, f *failovertest.Failover) {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			x.Cat = f.Around(x.Cat.(*memory.Catalog))
			test(failovertest.Work(t.Context()), x, f)
		})
	})
}

// needsRebuild reports whether the bucket had witnessed the lost commit. Only then may work fail.
func (x *topicSite) needsRebuild() bool {
	return witness.IsStale(witness.New(x.Cat, x.Classes).Check(x.T.Context()))
}

func TestDeletesSurviveAFailoverAtEachCall(t *testing.T) {
	effort.Sweep(t)
	for _, c := range []struct {
		name    string
		purges  int
		request func(ctx context.Context, s *Session, last segment.Pos) error
	}{
		{"stream", 1, func(ctx context.Context, s *Session, last segment.Pos) error {
			return sitetest.ErrOf(s.caller.Delete(ctx, orders0Stream, broker.DeleteOptions{Purge: true, IfLast: last.String()}))
		}},
		{"prefix", 0, func(ctx context.Context, s *Session, _ segment.Pos) error {
			done, err := s.caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: orders0Stream})
			if err == nil && done.Streams != 1 {
				return fmt.Errorf("counted %d streams, want 1", done.Streams)
			}
			return err
		}},
		{"purged prefix", 1, func(ctx context.Context, s *Session, _ segment.Pos) error {
			return sitetest.ErrOf(s.caller.DeletePrefix(ctx, broker.PrefixDelete{Prefix: orders0Stream, Purge: true}))
		}},
		{"trim", 0, func(ctx context.Context, s *Session, last segment.Pos) error {
			var below broker.Position
			below.Pos = last.Next()
			return sitetest.ErrOf(s.caller.Trim(ctx, orders0Stream, below, broker.DeleteOptions{}))
		}},
		{"trim by time", 0, func(ctx context.Context, s *Session, _ segment.Pos) error {
			done, err := s.caller.TrimBefore(ctx, orders0Stream, time.Now().Add(time.Hour), broker.DeleteOptions{})
			if done.Unchanged {
				return errors.New("the trim reports that it deleted nothing")
			}
			return err
		}},
		{"records", 0, func(ctx context.Context, s *Session, _ segment.Pos) error {
			return sitetest.ErrOf(s.DeleteRecords(ctx, orders0, Latest))
		}},
		{"topic", 0, func(ctx context.Context, s *Session, _ segment.Pos) error { return s.DeleteTopic(ctx, "orders") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			sweepFailovers(t, func(ctx context.Context, x *topicSite, _ *failovertest.Failover) {
				w := x.start()
				w.create("orders", 1)
				w.Write(orders0Stream, localtier.AckShared, 5, 10)
				last := sitetest.Must(x.Cat.Stream(x.T.Context(), orders0Stream))(x.T).Last
				err := c.request(ctx, w.Session, last)
				if x.needsRebuild() {
					if err == nil {
						x.wantAtMost(w, &failover{}, 0)
					}
					return
				}
				x.Must(err)
				s := sitetest.Must(x.Cat.Stream(x.T.Context(), orders0Stream))(x.T)
				purges := sitetest.Must(x.Cat.MarkersOf(x.T.Context(), catalog.DutyPurge, "", 10))(x.T)
				if !last.Less(s.LiveFrom) || len(purges) != c.purges {
					x.T.Errorf("got %+v and %d purges, want no live row and %d", s, len(purges), c.purges)
				}
			})
		})
	}
}

// Nothing pauses the stream here, so a writer can append between two attempts.
func TestRestartedDeleteKeepsLaterRows(t *testing.T) {
	const stream = "jobs/1"
	for name, request := range map[string]func(context.Context, *Session) error{
		"stream": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.caller.Delete(ctx, stream, broker.DeleteOptions{}))
		},
		"prefix": func(ctx context.Context, s *Session) error {
			return sitetest.ErrOf(s.broker.Parts().Streams.DeletePrefix(ctx, "jobs/", streamops.DeleteOptions{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			appends := 0
			sweepFailovers(t, func(ctx context.Context, x *topicSite, f *failovertest.Failover) {
				w := x.start()
				w.Write(stream, localtier.AckShared, 5, 10)
				w.Stop()
				stored := func() catalog.Stream { return sitetest.Must(x.Cat.Stream(x.T.Context(), stream))(x.T) }
				var later segment.Pos
				f.Then = func() {
					if stored().Deleted && !x.needsRebuild() {
						w := x.start()
						w.Write(stream, localtier.AckShared, 1, 10)
						w.Stop()
						later = stored().Last
						appends++
					}
				}
				err := request(ctx, x.command())
				if later != (segment.Pos{}) && later.Less(stored().LiveFrom) {
					x.T.Errorf("the row at %s is deleted; the request returned %v", later, err)
				}
			})
			if appends == 0 {
				t.Error("no failover followed the delete's commit")
			}
		})
	}
}

func TestOutageAfterATopicIsMarkedLeavesTheOutcomeUnknown(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var deleting, marked atomic.Bool
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			bound := dbsession.IsBound(ctx)
			if deleting.Load() && bound && v.Mutates {
				marked.Store(true)
			}
			if deleting.Load() && marked.Load() && !bound && v.Name == "Session" {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		w := x.start()
		w.create("orders", 1)
		deleting.Store(true)
		err := w.DeleteTopic(t.Context(), "orders")
		deleting.Store(false)
		if !errors.Is(err, catalog.ErrAmbiguous) || errors.Is(err, catalog.ErrUnavailable) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

func TestReshardSurvivesAFailoverAtEachCall(t *testing.T) {
	sweepFailovers(t, func(ctx context.Context, x *topicSite, _ *failovertest.Failover) {
		r := &node.Reshard{Node: x.Node(nil), Drain: time.Minute}
		err := r.Run(ctx, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Shards *= 2
			return top, nil
		}})
		if x.needsRebuild() {
			return
		}
		x.Must(err)
		tops := sitetest.Must(x.Cat.Topologies(x.T.Context()))(x.T)
		if len(tops) != 2 || tops[0].State != catalog.TopologyClosed || tops[1].State != catalog.TopologyOpen {
			x.T.Errorf("got %+v, want a closed and an open epoch", tops)
		}
	})
}
