package topics

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// storeOldDelete stores the record of a forced delete as release 0.6.0 does.
func (x *topicSite) storeOldDelete(target stranded.Target, state string) {
	ctx := x.T.Context()
	row := sitetest.Must(x.Cat.Chain(ctx, firstChain))(x.T)
	leaseEnd := ""
	if !time.Now().Before(row.LeaseEnd) {
		leaseEnd = fmt.Sprintf(`,"lease_end":%q`, row.LeaseEnd.Format(time.RFC3339Nano))
	}
	sitetest.Must(x.Cat.UpdateState(ctx, catalog.StateChange{
		Key:   fmt.Sprintf("rebuild/forced/%s/1/%s", firstChain, target),
		Value: fmt.Appendf(nil, `{"state":%q,"target":%q,"epoch":1,"shard":0,"shards":1,"term":%d,"from":%d%s}`, state, target, row.Term, row.NextSeq, leaseEnd),
	}))(x.T)
}

// wantOldDeletesDone checks that no record is pending, and whether rows were reported as kept.
func (x *topicSite) wantOldDeletesDone(kept bool) {
	x.T.Helper()
	if left := sitetest.Must(stranded.ListForced(x.T.Context(), x.Cat))(x.T); len(left) > 0 {
		x.T.Errorf("records remain: %+v", left)
	}
	reported := false
	for _, event := range sitetest.Must(x.Cat.AuditRows(x.T.Context(), 0, 0))(x.T) {
		reported = reported || event.Kind == stranded.KeptAlarm
	}
	if reported != kept {
		x.T.Errorf("kept rows are reported: %t, want %t", reported, kept)
	}
}

// withTwoLocalRows runs a test whose writer has not published seqs 1 and 2 of stream s.
func withTwoLocalRows(t *testing.T, test func(*testing.T, *topicSite, *topicWriter)) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.SegmentAge = time.Hour
		w := x.start()
		w.appendLocal("s")
		w.appendLocal("s")
		test(t, x, w)
	})
}

func TestRestartCompletesAnOldForcedDelete(t *testing.T) {
	for name, c := range map[string]struct {
		leaseEnded bool
		contact    string
		live       []segment.Seq
	}{
		"the lease had ended":       {leaseEnded: true},
		"appends outlast the lease": {leaseEnded: true, contact: `{"term":1,"lost_at":2,"after_lease":true}`, live: []segment.Seq{2}},
		"always in contact":         {contact: `{"term":1,"lost_at":0,"after_lease":false}`},
		"contact was lost":          {contact: `{"term":1,"lost_at":2,"after_lease":false}`, live: []segment.Seq{2}},
		"no note":                   {live: []segment.Seq{1, 2}},
	} {
		for kind, target := range map[string]stranded.Target{"name": stranded.Name("s"), "prefix": stranded.Prefix("s")} {
			t.Run(name+" "+kind, func(t *testing.T) {
				withTwoLocalRows(t, func(t *testing.T, x *topicSite, w *topicWriter) {
					w.Kill()
					if c.contact != "" {
						x.Must(os.WriteFile(filepath.Join(w.Dir, node.WriterDir, firstChain.String(), "contact.json"), []byte(c.contact), 0o600))
					}
					if c.leaseEnded {
						time.Sleep(2 * localtier.DefaultLeaseTime)
					}
					x.storeOldDelete(target, "committed")
					x.NextDir = w.Dir
					w = x.start()
					x.wantOldDeletesDone(len(c.live) > 0)
					w.appendLocal("s")
					w.Stop()
					x.wantLive(append(c.live, 3)...)
					x.Rebuild(false)
					x.wantLive(append(c.live, 3)...)
				})
			})
		}
	}
}

func (x *topicSite) migrate(cat catalog.Catalog) error {
	return formatlevel.Migrate(x.T.Context(), cat, x.Node(nil).Classes, formatlevel.RefuseIfSeen)
}

func TestMigrationDropsAForcedDeleteThatNeverReturned(t *testing.T) {
	for _, state := range []string{"requested", "uploaded"} {
		withTwoLocalRows(t, func(_ *testing.T, x *topicSite, w *topicWriter) {
			x.storeOldDelete(stranded.Name("s"), state)
			x.Must(x.migrate(x.Cat))
			x.wantOldDeletesDone(false)
			w.Stop()
			x.wantLive(1, 2)
		})
	}
}

func TestMigrationKeepsAForcedDeleteUntilItsDiskReturns(t *testing.T) {
	withTwoLocalRows(t, func(_ *testing.T, x *topicSite, w *topicWriter) {
		w.Kill()
		time.Sleep(2 * localtier.DefaultLeaseTime)
		x.storeOldDelete(stranded.Name("s"), "committed")
		x.Must(x.migrate(x.Cat))
		x.NextDir = w.Dir
		w = x.start()
		x.wantOldDeletesDone(false)
		w.appendLocal("s")
		w.Stop()
		x.wantLive(3)
	})
}

func TestForcedDeleteOfAnUnknownChainPreventsNoOpen(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		f := stranded.Forced{Key: "rebuild/forced/unknown", State: stranded.Committed, Target: stranded.Name("s"), Epoch: 9, Shards: 1, Term: 1}
		x.Must(f.Store(t.Context(), x.Cat))
		x.Must(x.migrate(x.Cat))
		if left := sitetest.Must(stranded.ListForced(t.Context(), x.Cat))(t); len(left) != 1 {
			t.Errorf("records %+v, want the one that was stored", left)
		}
	})
}

// An older owner has published the deleted rows, and its chain was closed before it trimmed them.
func TestMigrationAppliesTheForcedDeleteOfAClosedChainThroughCrashes(t *testing.T) {
	for writes, crashed := 0, true; crashed && !t.Failed(); writes++ {
		withTwoLocalRows(t, func(t *testing.T, x *topicSite, w *topicWriter) {
			term := sitetest.Must(x.Cat.Chain(t.Context(), firstChain))(t).Term
			w.appendLocal("s")
			w.Stop()
			x.ReshardWithin(2, time.Second)
			f := stranded.Forced{
				Key: "rebuild/forced/closed", State: stranded.Committed, Target: stranded.Name("s"),
				Epoch: 1, Shards: 1, Term: term, From: 1, Cut: &stranded.DeleteBound{Term: term, Before: 3},
			}
			x.Must(f.Store(t.Context(), x.Cat))

			tried := 0
			err := x.migrate(verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Mutates {
					tried++
				}
				if tried > writes {
					return errors.New("crashed")
				}
				return do(ctx)
			}))
			if crashed = tried > writes; !crashed {
				x.Must(err)
			}
			x.Must(x.migrate(x.Cat))
			x.wantOldDeletesDone(true)
			x.wantLive(3)
			x.Rebuild(false)
			x.wantLive(3)
		})
	}
}

func TestOldForcedDeleteKeepsRowsFromSalvage(t *testing.T) {
	for name, replace := range map[string]func(*topicSite){
		"takeover": func(x *topicSite) { x.start() },
		"reshard":  func(x *topicSite) { x.ReshardWithin(2, time.Second) },
		"forced delete": func(x *topicSite) {
			sitetest.Must(x.forceDelete(x.T.Context(), "unrelated", false))(x.T)
			x.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoLocalRows(t, func(t *testing.T, x *topicSite, w *topicWriter) {
				w.Kill()
				x.storeOldDelete(stranded.Name("s"), "committed")
				replace(x)
				time.Sleep(time.Minute)
				x.wantOldDeletesDone(false)
				if !sitetest.Must(stranded.DeletionOf(t.Context(), x.Cat, "s"))(t).Covers(segment.Pos{Epoch: 1, Seq: 1}, 1) {
					t.Error("salvage would restore the deleted rows")
				}
			})
		})
	}
}
