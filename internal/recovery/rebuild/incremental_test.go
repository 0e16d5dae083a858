package rebuild_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// idle writes cuts until the last one needs nothing that has changed so far.
func (s *txnSite) idle() {
	for range 3 {
		s.ok(txn.Change(s.ctx, s.Catalog, txn.LaneOf("other"), func(_ context.Context, u *txn.Update) error {
			u.Put(&txn.Producer{Identity: txn.Identity{ID: "other"}, State: txn.Empty})
			return nil
		}))
		s.cut()
	}
}

func (s *txnSite) lastCut() *journal.Record {
	return must(journal.Decode(s.get(slices.Max(s.keys(segment.JournalPrefix)))))
}

func TestRebuildJoinsIncrementalCuts(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]int64{
		"commit idle":                    1,
		"commit idle commit":             2,
		"commit idle commit idle":        2,
		"commit idle commit prune":       2,
		"commit idle prune idle":         1,
		"commit idle reset idle":         9,
		"commit idle reset commit idle":  2,
		"commit idle delete idle":        -1,
		"commit idle delete prune":       -1,
		"commit idle delete commit idle": 2,
		"commit idle mirror idle":        1,
		"commit idle other commit idle":  2,
		"commit idle rebuild idle":       1,
	} {
		t.Run(script, func(t *testing.T) {
			onTxnSite(t, false, func(s *txnSite) {
				var offset int64
				other := func() { s.cuts = journal.NewCuts(s.Catalog, s.Classes) }
				steps := map[string]func(){
					"commit":  func() { offset++; s.committed(offset); s.stop() },
					"reset":   func() { s.reset(9) },
					"delete":  func() { s.reset(-1) },
					"prune":   func() { s.checkpoint(); s.checkpoint() },
					"rebuild": func() { s.rebuild(); other() },
					"mirror":  func() { s.enableMirror() },
					"other":   other,
					"idle":    s.idle,
				}
				for step := range strings.FieldsSeq(script) {
					steps[step]()
				}
				r := s.rebuild()
				if s.restores(r, want); hasNote(r, "older offsets") {
					s.Errorf("notes: %q", r.Notes)
				}
			})
		})
	}
}

func TestLostIncrementalCuts(t *testing.T) {
	t.Parallel()
	for _, lost := range [][2]int{{0, 1}, {1, 2}, {2, 3}, {0, 2}} {
		onTxnSite(t, false, func(s *txnSite) {
			s.committed(1)
			s.idle()
			n := s.committed(2)
			s.idle()
			s.stop()
			keys := s.keys(segment.JournalPrefix)
			s.delete(keys[len(keys)-4:][lost[0]:lost[1]]...)
			r, both := s.rebuild(), lost[1]-lost[0] == 2
			if s.expect(txn.Committed, n); hasNote(r, "older offsets") != both {
				s.Errorf("without cuts %v: %q", lost, r.Notes)
			}
			if !both {
				s.restores(r, 2)
			}
		})
	}
}

func TestACutOmitsWhatIsUnchanged(t *testing.T) {
	t.Parallel()
	onTxnSite(t, false, func(s *txnSite) {
		s.committed(1)
		open := s.begin()
		s.stop()
		s.idle()
		if c := s.lastCut(); len(c.Offsets) != 0 || len(c.Open) != 0 || c.Version != 6 {
			s.Errorf("the cut has version %d with %+v", c.Version, c.CutItems)
		}
		r := s.rebuild()
		if got, want := fmt.Sprint(r.InDoubt), fmt.Sprintf("[{%d app [%s]}]", open, partition); got != want {
			s.Errorf("got %s, want %s", got, want)
		}
		s.restores(r, 1, open)
	})
}
