package topics

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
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

func TestRunningOwnerRespondsToAnOldForcedDelete(t *testing.T) {
	withTwoLocalRows(t, func(t *testing.T, x *topicSite, _ *topicWriter) {
		x.storeOldDelete(stranded.Name("s"), "requested")
		time.Sleep(7 * time.Second) // its requester waits for 8
		if all := sitetest.Must(stranded.ListForced(t.Context(), x.Cat))(t); len(all) != 1 || all[0].State != stranded.Uploaded {
			t.Errorf("the records are %+v, want one that is uploaded", all)
		}
		time.Sleep(2 * time.Minute) // the requester has died
		x.wantOldDeletesDone(false)
		x.wantLive(1, 2)
	})
}

func TestOwnerThatMissedAnOldForcedDeleteKeepsLaterRows(t *testing.T) {
	withTwoLocalRows(t, func(_ *testing.T, x *topicSite, w *topicWriter) {
		time.Sleep(4 * time.Second)
		x.storeOldDelete(stranded.Name("s"), "committed")
		w.appendLocal("s")
		time.Sleep(time.Minute)
		x.wantOldDeletesDone(true)
		x.wantLive(3)
	})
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
