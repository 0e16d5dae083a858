package groups

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

var toStart, toEnd = topics.Seek{Offset: topics.Earliest}, topics.Seek{Offset: topics.Latest}

// operator is a process without a writer. before runs ahead of each of its catalog calls.
func operator(x *sitetest.Site, before func()) *Session {
	cat := x.Cat
	defer func() { x.Cat = cat }()
	x.Cat = verbs.Around(cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		if before != nil {
			before()
		}
		return do(ctx)
	})
	b := sitetest.Must(broker.New(x.Node(nil), broker.RoleCommand, broker.Options{Tokens: groupTokens{}}))(x.T)
	b.Serve(nil, x.Newest())
	return coordinatorOf(b).as(broker.Caller{})
}

func wantReset(x *sitetest.Site, s *Session, q Reset, old, next int64) {
	x.T.Helper()
	if got := sitetest.Must(s.ResetOffsets(x.T.Context(), "g", q))(x.T)[0]; got != (OffsetChange{topics.Partition{Topic: "t"}, old, next}) {
		x.T.Fatalf("%+v: got %+v, want %d to %d", q, got, old, next)
	}
}

func TestResetPlaces(t *testing.T) {
	for _, mirror := range []bool{false, true} {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			if mirror {
				x.EnableMirror()
			}
			w := startWriter(x)
			w.create("t")
			w.Write("topics/t/0", localtier.AckShared, 5, 10)
			sitetest.Must(w.topics.For(w.caller).DeleteRecords(t.Context(), topics.Partition{Topic: "t"}, 2))(t)
			time.Sleep(time.Second)
			between := time.Now()
			w.Write("topics/t/0", localtier.AckLocal, 3, 10)
			x.Must(w.commit(outsider, "t", 3))
			x.Want(sitetest.ErrOf(operator(x, nil).ResetOffsets(t.Context(), "g", Reset{To: toEnd})), broker.ErrUnpublished)
			wantReset(x, w.Session, Reset{To: toEnd, DryRun: true}, 3, 8)
			w.Stop()
			x.Reshard(2)
			for to, want := range map[topics.Seek]int64{
				toStart: 2, toEnd: 8, {Offset: 0}: 2, {Offset: 4}: 4, {Offset: 99}: 8,
				{Time: between}: 5, {Time: between.Add(time.Hour)}: 8, {Time: time.UnixMilli(-1)}: 2,
			} {
				wantReset(x, operator(x, nil), Reset{To: to, DryRun: true}, 3, want)
			}
			wantReset(x, operator(x, nil), Reset{To: topics.Seek{Offset: 6}}, 3, 6)
			x.Rebuild(mirror)
			wantReset(x, operator(x, nil), Reset{To: toStart}, 6, 2)
			x.Must(operator(x, nil).DropGroup(t.Context(), "g"))
			x.Rebuild(mirror)
			x.Want(operator(x, nil).DropGroup(t.Context(), "g"), ErrNoGroup)
		})
	}
}

func TestResetRefusals(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w, op := startWriter(x), operator(x, nil)
		refused := func(s *Session, q Reset, kind error) {
			t.Helper()
			for _, q.DryRun = range []bool{true, false} {
				x.Want(sitetest.ErrOf(s.ResetOffsets(t.Context(), "g", q)), kind)
			}
		}
		w.create("t")
		w.Write("topics/t/0", localtier.AckShared, 5, 10)
		refused(op, Reset{Create: true, Topics: map[string][]int32{"t": {0, 9999}}}, topics.ErrNoTopic)
		refused(op, Reset{Create: true, Topics: map[string][]int32{"t": nil, "typo": nil}}, topics.ErrNoTopic)
		refused(op, Reset{Topics: map[string][]int32{"t": nil}}, ErrNoGroup)
		w.join([]byte(partitionOfT))
		for _, s := range []*Session{w.Session, op} {
			refused(s, Reset{}, ErrGroupNotEmpty)
			x.Want(s.DropGroup(t.Context(), "g"), ErrGroupNotEmpty)
			if g, members, err := s.InspectGroup(t.Context(), "g"); err != nil || g.Members != 1 || fmt.Sprint(members.PartitionsOf(&members.Members[0])) != "map[t:[0]]" {
				t.Errorf("%+v, %+v, %v", g, members, err)
			}
		}
		time.Sleep(time.Minute) // the member times out before its first commit
		refused(op.as(broker.Caller{Token: "only u"}), Reset{}, access.ErrLimited)
		w.Write("topics/t/0", localtier.AckLocal, 1, 10)
		w.Kill()
		time.Sleep(time.Hour)
		refused(op, Reset{To: toEnd}, broker.ErrUnpublished)
		wantReset(x, op, Reset{To: toStart}, -1, 0)
	})
}

// interrupting runs f before the nth catalog call of a reset by another process, for every n.
func interrupting(t *testing.T, f func(*sitetest.Site, *realWriter), check func(x *sitetest.Site, w *realWriter, err error)) {
	var left atomic.Int64
	for n := int64(1); left.Load() <= 0 && !t.Failed(); n++ {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			w := startWriter(x)
			w.create("t")
			w.Write("topics/t/0", localtier.AckShared, 20, 10)
			x.Must(w.commit(outsider, "t", 3))
			op := operator(x, func() {
				if left.Add(-1) == 0 {
					f(x, &w)
				}
			})
			left.Store(n)
			_, err := op.ResetOffsets(t.Context(), "g", Reset{To: topics.Seek{Offset: 15}, Topics: map[string][]int32{"t": {0}}})
			if left.Load() <= 0 {
				check(x, &w, err)
			}
		})
	}
}

func TestResetDoesNotRaceWithAJoin(t *testing.T) {
	var started int64
	outcomes := map[int64]int{}
	interrupting(t, func(x *sitetest.Site, w *realWriter) {
		_ = w.commit(outsider, "t", 3) // after the reset's write, this only makes the coordinator reload
		w.join([]byte(partitionOfT))
		started = sitetest.Must(w.AllOffsets(x.T.Context(), "g"))(x.T)[0].Offset
	}, func(x *sitetest.Site, w *realWriter, err error) {
		outcomes[started]++
		w.wantOffset("t", started)
		x.Want(err, map[int64]error{3: ErrGroupNotEmpty}[started])
	})
	if outcomes[3] == 0 || outcomes[15] == 0 {
		t.Errorf("the member started at %v", outcomes)
	}
}

func TestResetDoesNotReachARecreatedTopic(t *testing.T) {
	interrupting(t, func(x *sitetest.Site, w *realWriter) { w.recreate(x) }, func(_ *sitetest.Site, w *realWriter, _ error) { w.wantOffset("t", -1) })
}

func TestResetOfAWideTopic(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		x.EnableMirror()
		w := startWriter(x)
		sitetest.Must(w.topics.For(w.caller).CreateTopic(t.Context(), topics.NewTopic{Name: "t", Partitions: topics.MaxPartitions}))(t)
		w.Write("topics/t/0", localtier.AckMirrored, 3, 10)
		w.Kill()
		op := operator(x, nil)
		if p := sitetest.Must(op.topics.For(op.caller).Partitions(t.Context(), "t", 0, 500))(t)[0]; p.Records != 3 || !p.Unpublished {
			t.Errorf("with three mirrored rows: %+v", p)
		}
		changes := sitetest.Must(op.ResetOffsets(x.Counted(), "g", Reset{Create: true, Topics: map[string][]int32{"t": nil}}))(t)
		stored, _, err := op.allOffsets(t.Context(), "g")
		if x.Must(err); len(changes) != topics.MaxPartitions || len(stored) != len(changes) || x.Queries.Load() > 200 {
			t.Errorf("%d changes, %d offsets, %d queries", len(changes), len(stored), x.Queries.Load())
		}
	})
}

func TestCoordinatorForgetsAGroupThatWasDroppedElsewhere(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		x.Must(w.commit(outsider, "t", 3))
		x.Must(operator(x, nil).DropGroup(t.Context(), "g"))
		if x.Must(w.sweepGroups(t.Context())); w.find("g") != nil {
			t.Error("it is still loaded")
		}
	})
}
