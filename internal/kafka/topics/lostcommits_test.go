package topics

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/catalogfailover"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

const primaryTimeline, promotedTimeline = "system/1", "system/2"

// serverPair is a database that can start from any state on any timeline.
type serverPair struct {
	*memory.Catalog
	catalog.NoServer
	timeline atomic.Pointer[string]
}

func (p *serverPair) Server() catalog.Server { return p }

func (p *serverPair) Timeline(context.Context) (string, error) { return *p.timeline.Load(), nil }

func (p *serverPair) startFrom(state *memory.Snapshot, timeline string) {
	p.timeline.Store(&timeline)
	p.Restore(state)
}

// withMirroredTopic starts a writer that has published two records and mirrored a third.
func withMirroredTopic(t *testing.T, declared lostcommits.Failover, test func(*topicSite, *topicWriter, *serverPair)) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		inner, ok := x.Cat.(*memory.Catalog)
		if !ok {
			t.Fatal("the catalog is wrapped")
		}
		db := &serverPair{Catalog: inner}
		db.timeline.Store(new(primaryTimeline))
		x.Cat = db
		x.EnableMirror()
		w := x.start()
		w.create("orders", 1)
		x.Must(catalogfailover.Set(t.Context(), x.Node(nil).Catalog, declared))
		w.produce(2)
		w.produce(1)
		test(x, w, db)
	})
}

func (x *topicSite) wantGaps(want int) {
	x.T.Helper()
	if got := sitetest.Must(topic.ListGaps(x.T.Context(), x.Cat))(x.T); len(got) != want {
		x.T.Errorf("got the gaps %v, want %d", got, want)
	}
}

func TestLosslessChangeOfServerSkipsNoOffset(t *testing.T) {
	for name, c := range map[string]struct {
		declared lostcommits.Failover
		timeline string
		evidence bool
		doubts   int
	}{
		"restart":              {lostcommits.Lossy, primaryTimeline, false, 0},
		"declared promotion":   {lostcommits.Lossless, promotedTimeline, false, 0},
		"undeclared promotion": {lostcommits.Lossy, promotedTimeline, false, 1},
		"false declaration":    {lostcommits.Lossless, promotedTimeline, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withMirroredTopic(t, c.declared, func(x *topicSite, w *topicWriter, db *serverPair) {
				t, ctx := x.T, x.T.Context()
				w.Kill()
				db.startFrom(db.Snapshot(), c.timeline)
				if c.evidence {
					x.Must(lostcommits.Report(ctx, db, "another shard lacks rows"))
				}
				row := sitetest.Must(db.Chains(ctx))(t)[0]
				deletesWait := sitetest.Must(stranded.MayResume(ctx, db, &row))(t)
				unverified := sitetest.Must(stranded.UnverifiedChains(ctx, db))(t)
				if len(unverified) != c.doubts || deletesWait != (c.doubts > 0) {
					t.Errorf("unverified chains: %v; deletes wait: %v", unverified, deletesWait)
				}
				w = x.start()
				w.produce(1)
				if end := w.wantToEnd(0, 4); end != 4+int64(c.doubts)*topic.LossGap {
					t.Errorf("the end is %d", end)
				}
				x.wantGaps(c.doubts)
				if got := sitetest.Must(stranded.List(ctx, db))(t); len(got) != c.doubts {
					t.Errorf("reported failovers: %+v", got)
				}
			})
		})
	}
}

func TestWritersReportOnlyRealLosses(t *testing.T) {
	restart := func(x *topicSite, w *topicWriter) { w.Kill(); x.NextDir = w.Dir; x.start() }
	idle := func(*topicSite, *topicWriter) { time.Sleep(6 * time.Second) }
	for name, c := range map[string]struct {
		ack  localtier.Ack
		then func(*topicSite, *topicWriter)
	}{
		"pieces, idle":      {localtier.AckMirrored, idle},
		"pieces, appending": {localtier.AckMirrored, func(_ *topicSite, w *topicWriter) { w.produce(1) }},
		"pieces, uploading": {localtier.AckMirrored, func(_ *topicSite, w *topicWriter) { w.Stop() }},
		"pieces, restarted": {localtier.AckMirrored, restart},
		"pieces, replaced":  {localtier.AckMirrored, func(x *topicSite, w *topicWriter) { w.Kill(); x.start().Stop(); restart(x, w) }},
		"slot, idle":        {localtier.AckShared, idle},
		"slot, restarted":   {localtier.AckShared, restart},
	} {
		t.Run(name, func(t *testing.T) {
			for _, lost := range []bool{false, true} {
				withMirroredTopic(t, lostcommits.Lossless, func(x *topicSite, w *topicWriter, db *serverPair) {
					standby := db.Snapshot()
					w.Write("s", c.ack, 1, 10)
					w.Write("s", localtier.AckLocal, 1, 10) // the catalog never acknowledged these
					synctest.Wait()
					if !lost {
						standby = db.Snapshot()
					}
					db.startFrom(standby, promotedTimeline)
					c.then(x, w)
					if got := sitetest.Must(lostcommits.ReadEvidence(x.T.Context(), db))(x.T); (got != nil) != lost {
						x.T.Errorf("commits were lost: %v; evidence: %+v", lost, got)
					}
				})
			}
		})
	}
}

func TestReturnOfTheOldPrimaryIsNoRestart(t *testing.T) {
	withMirroredTopic(t, lostcommits.Lossless, func(x *topicSite, w *topicWriter, db *serverPair) {
		old := db.Snapshot()
		db.startFrom(old, promotedTimeline)
		w.produce(1)
		w.Kill()
		db.startFrom(old, primaryTimeline)
		x.Want(witness.New(db, x.Classes).Check(x.T.Context()), catalog.ErrRolledBack)
	})
}

func TestRebuildAfterACleanStopSkipsNoOffset(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*topicSite, *topicWriter)
		gaps int
	}{
		"stopped":               {func(_ *topicSite, w *topicWriter) { w.Stop() }, 0},
		"killed":                {func(_ *topicSite, w *topicWriter) { w.Kill() }, 1},
		"stopped with two keys": {func(_ *topicSite, w *topicWriter) { time.Sleep(10 * time.Minute); w.produce(1); w.Stop() }, 0},
		"killed and restarted":  {func(x *topicSite, w *topicWriter) { w.Kill(); x.NextDir = w.Dir; x.start().Stop() }, 0},
		"killed and replaced":   {func(x *topicSite, w *topicWriter) { w.Kill(); w = x.start(); w.produce(1); w.Stop() }, 0},
		"killed and resharded": {func(x *topicSite, w *topicWriter) {
			w.Kill()
			x.start().Kill()
			time.Sleep(6 * time.Minute)
			x.Reshard(2)
			x.start().Stop()
		}, 0},
		"the successor is killed":    {func(x *topicSite, w *topicWriter) { w.Kill(); next := x.start(); next.produce(1); next.Kill() }, 1},
		"a later owner was idle":     {func(x *topicSite, w *topicWriter) { w.Stop(); x.start().Kill() }, 0},
		"a later owner had mirrored": {func(x *topicSite, w *topicWriter) { w.Stop(); w = x.start(); w.produce(1); w.Kill() }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withMirroredTopic(t, lostcommits.Lossless, func(x *topicSite, w *topicWriter, _ *serverPair) {
				c.then(x, w)
				x.Rebuild(true)
				x.wantGaps(c.gaps)
				if got := sitetest.Must(lostcommits.ReadFailover(x.T.Context(), x.Cat))(x.T); got != lostcommits.Lossless {
					x.T.Errorf("the rebuilt catalog's failovers are %s", got)
				}
			})
		})
	}
}

func TestCleanStopKeepsTheGapOfAnEarlierTerm(t *testing.T) {
	withMirroredTopic(t, lostcommits.Lossy, func(x *topicSite, w *topicWriter, db *serverPair) {
		w.Kill()
		db.startFrom(db.Snapshot(), promotedTimeline)
		x.start().Stop()
		x.Rebuild(true)
		x.wantGaps(1)
	})
}

func TestCleanStopDoesNotCoverATermInDoubt(t *testing.T) {
	withMirroredTopic(t, lostcommits.Lossy, func(x *topicSite, w *topicWriter, db *serverPair) {
		w.Kill()
		w = x.start()
		doubtful := stranded.MirrorMark{Holder: stranded.Holder{Epoch: 1, Term: 1}, Server: lostcommits.Server{Session: "lost", Timeline: "system/0"}}
		sitetest.Must(db.UpdateState(x.T.Context(), doubtful.Put()))(x.T)
		w.Stop()
		x.Rebuild(true)
		x.wantGaps(1)
	})
}
