package backup_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// erasePayloads returns the ID of the receipt.
func (s *restoreSite) erasePayloads(prefix string, payloads ...string) string {
	s.Reads = s.Classes
	b := got(broker.New(&s.Node, broker.RoleCommand, broker.Options{}))
	b.Serve(nil, node.Newest(got(s.Catalog.Topologies(s.Context()))))
	return got(b.As(broker.Caller{}).Erase(s.Context(), broker.Erase{Prefix: &prefix, Reference: "T-1", NewMatch: func() erasesearch.Match {
		return func(row *segment.Row, _ bool) erasesearch.Verdict {
			return erasesearch.Verdict{Matches: slices.Contains(payloads, string(row.Payload))}
		}
	}})).Receipt.ID
}

// erasureScene has an erasure of the prefix "p/" between two snapshots.
type erasureScene struct {
	old, newest *backup.Manifest
	receipt     string
	// want has the rows of the old snapshot without the erased one.
	want map[string][]string
}

func (s *restoreSite) playErasure(beforeErasure func()) erasureScene {
	s.write("p/erased", "p/erased", "p/deleted", "p/trimmed", "p/trimmed", "p/later", "outside")
	c := erasureScene{old: s.backUp(), want: maps.Clone(s.rows)}
	time.Sleep(time.Hour)
	s.write("p/erased")
	beforeErasure()
	c.receipt = s.erasePayloads("p/", s.rows["p/erased"][0], s.rows["p/erased"][2])
	c.want["p/erased"] = c.want["p/erased"][1:]
	s.remove("p/later")
	s.drain(&s.Node) // the catalog forgets that stream
	c.newest = s.backUp()
	return c
}

func (s *restoreSite) deleteAndTrim() {
	s.remove("p/deleted")
	s.remove("outside")
	got(s.Catalog.TrimStream(s.Context(), "p/trimmed", segment.Pos{Epoch: 1, Seq: 5}))
}

func TestRestoreAppliesLaterErasures(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		c, h := s.playErasure(func() {}), homeIn(emptyStore("new"))
		if restored := got(s.restore(h, backup.RestoreRequest{Choice: backup.Choice{ID: c.old.ID}})); restored.Lossy() {
			s.Errorf("nothing was deleted before the erasure, but the restore reports %+v", restored.Report)
		}
		s.wantRows(h, c.want)
		if keys := s.keys(h.store(), rebuild.RestoreKey); len(keys) > 0 {
			s.Errorf("the restore left %q", keys)
		}
		s.moveTo(h)
		wantReceipt := func(state erasure.State) {
			s.Helper()
			if found := got(erasure.Find(s.Context(), s.Catalog, "T-1")); len(found) != 1 || found[0].ID != c.receipt || found[0].State != state {
				s.Fatalf("receipts: %+v, want one that is %s", found, state)
			}
		}
		wantReceipt(erasure.Pending)
		s.auditUntilDeadline()
		wantReceipt(erasure.Complete)
		rebuilt := &newHome{classes: h.classes}
		got(rebuild.Run(s.Context(), rebuilt.rebuildOptions()))
		s.wantRows(rebuilt, c.want)
	})
}

func TestRestoreOmitsRowsThatAnErasureCouldNotSearch(t *testing.T) {
	for name, forget := range map[string]bool{"deleted": false, "forgotten": true} {
		t.Run(name, func(t *testing.T) {
			onRestoreSite(t, func(s *restoreSite) {
				c := s.playErasure(func() {
					if s.deleteAndTrim(); forget {
						s.drain(&s.Node)
					}
				})
				request, all, some := backup.RestoreRequest{Choice: backup.Choice{ID: c.old.ID}}, homeIn(emptyStore("all")), homeIn(emptyStore("some"))
				restored := got(s.restore(some, request))
				if !restored.Lossy() || !slices.Equal(restored.Unsearched, []string{"p/deleted", "p/trimmed"}) || restored.Incomplete() {
					s.Errorf("%+v", restored.Report)
				}
				request.IncludeUnsearched = true
				if restored := got(s.restore(all, request)); restored.Lossy() {
					s.Errorf("with IncludeUnsearched: %+v", restored.Report)
				}
				s.wantRows(all, c.want)
				c.want["p/deleted"], c.want["p/trimmed"] = nil, c.want["p/trimmed"][1:]
				s.wantRows(some, c.want)
			})
		})
	}
}

func TestRestoreReportsAnUnreadableLaterSnapshot(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		c, h := s.playErasure(func() {}), homeIn(emptyStore("new"))
		s.write("outside")
		damaged := s.backUp()
		s.damage(damaged.Entry().Key(), flipOneBit)
		restored := got(s.restore(h, backup.RestoreRequest{Choice: backup.Choice{ID: c.old.ID}}))
		if !restored.Lossy() || !strings.Contains(restored.ErasureDoubt, damaged.ID) {
			s.Errorf("%+v", restored.Report)
		}
		s.wantRows(h, c.want)
	})
}

func TestReadOfASnapshotAppliesLaterErasures(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		c := s.playErasure(s.deleteAndTrim)
		_, err := bucketindex.OfBackup(s.Context(), s.vault, c.old, bucketindex.Options{})
		s.wantErr(err, bucketindex.ErrUnsearched)
		for _, o := range []bucketindex.Options{{IncludeUnsearched: true}, {Filter: backup.Filter{Streams: []string{"p/erased"}}}} {
			x := got(bucketindex.OfBackup(s.Context(), s.vault, c.old, o))
			if rows := got(s.read(&newHome{x.Classes, x.Catalog}, "p/erased")); !slices.Equal(rows, c.want["p/erased"]) {
				s.Errorf("with %+v, the stream has %d rows", o, len(rows))
			}
			s.wantErr(x.Close(), nil)
		}
	})
}
