package backup_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestDamageToAnyCopyIsFound(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a", "b")
		s.remove("b")
		s.drain(&s.Node)
		s.write("a")
		m := s.backUp()
		if v := got(s.vault.Verify(s.Context(), m, backup.VerifyOptions{Deep: true})); !v.OK() || v.Rows != 2 {
			s.Fatalf("the intact snapshot: %+v", v.Report)
		}
		for _, o := range m.Objects {
			for name, change := range map[string]func([]byte) []byte{"missing": dropAll, "truncated": dropHalf, "corrupt": flipOneBit} {
				key := backup.DataKey(o)
				repair := s.damage(key, change)
				v, err := s.vault.Verify(s.Context(), m, backup.VerifyOptions{Deep: name == "corrupt"})
				reported := err == nil && !v.OK() && v.Damaged[0].Key == key
				if !reported && !errors.Is(err, backup.ErrDamaged) {
					s.Errorf("verify missed the %s %s: %v", name, key, err)
				}
				_, err = s.restore(homeIn(emptyStore("new")), backup.RestoreRequest{})
				refused := errors.Is(err, backup.ErrDamaged) && strings.Contains(err.Error(), key)
				if !refused && o.Key != segment.StampKey() {
					s.Errorf("restore missed the %s %s: %v", name, key, err)
				}
				repair()
			}
		}
	})
}

func TestRestoreCanSkipDamage(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a", "b")
		s.drain(&s.Node)
		s.write("a")
		s.drain(&s.Node)
		s.backUp()
		s.damage(s.keys(s.vault.Store, backup.DataPrefix+segment.StreamPrefix("b"))[0], flipOneBit)
		h := homeIn(emptyStore("new"))
		_, err := s.restore(h, backup.RestoreRequest{})
		s.wantErr(err, backup.ErrDamaged)
		if r := got(s.restore(h, backup.RestoreRequest{SkipDamaged: true})); len(r.Skipped) != 1 || !r.Lossy() {
			s.Errorf("restored %+v", r)
		}
		s.wantRows(h, map[string][]string{"a": s.rows["a"]})
		_, err = s.read(h, "b")
		s.wantErr(err, coldload.ErrLost)
	})
}

func TestDamagedManifestIsListedAndNotSkipped(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		for _, m := range []*backup.Manifest{s.backUp(), s.backUp()} {
			repair := s.damage(m.Entry().Key(), dropHalf)
			_, err := s.vault.Choose(s.Context(), backup.Choice{})
			s.wantErr(err, backup.ErrDamaged)
			if listed := got(s.vault.List(s.Context())); len(listed) != 2 || listed[1].Error == "" {
				s.Errorf("listed %+v", listed)
			}
			repair()
		}
	})
}

func TestRestoreWithoutATrimRecordHoldsExpiry(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		got(s.Classes["standard"].First().PutOnce(s.Context(), segment.TrimKey(segment.Chain{Epoch: 1}, 1), []byte("corrupt"), nil))
		view, h := got(s.vault.OpenView(s.backUp(), backup.Filter{})), homeIn(emptyStore("new"))
		if r := got(s.restore(h, backup.RestoreRequest{})); !r.ExpiryHeld || len(s.keys(h.store(), rebuild.RestoreKey)) > 0 {
			s.Errorf("restored %+v", r.Report)
		}
		_, err := view.Rebuild(s.Context(), homeIn().rebuildOptions())
		s.wantErr(err, backup.ErrDamaged)
		s.wantErr(view.Close(), nil)
	})
}

func TestRestoreKilledAfterItsRebuildStillReportsLosses(t *testing.T) {
	onRestoreSite(t, func(s *restoreSite) {
		s.write("a")
		s.backUp()
		s.write("later")
		h := homeIn(storeOn(faultstore.Wrap(emptyStore("new").Driver(), func(c faultstore.Call) (f faultstore.Fault) {
			if c.Op == objstore.OpDelete {
				f.Kind = faultstore.NotApplied
			}
			return f
		})))
		h.catalog = s.Direct
		first := got(s.restore(h, backup.RestoreRequest{KeepID: true}))
		rebuilt := h.catalog
		again := got(s.restore(h, backup.RestoreRequest{KeepID: true}))
		if !again.Lossy() || again.Epoch != first.Epoch || h.catalog != rebuilt {
			s.Errorf("first %+v, and then %+v", first.Report, again.Report)
		}
	})
}
