package backup_test

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestIdleRoundOnlyLists(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.Audit()
		first := x.round()
		x.onSource = func(c faultstore.Call) faultstore.Fault {
			nextSlot := c.Op == objstore.OpHead && strings.HasPrefix(c.Key, segment.SegPrefix)
			if c.Op != objstore.OpList && c.Key != segment.StampKey() && c.Key != witness.Key && !nextSlot {
				t.Errorf("an idle round reads %s", c.Key)
			}
			return faultstore.Fault{}
		}
		x.onVault = func(c faultstore.Call) faultstore.Fault {
			if c.Op != objstore.OpList && strings.HasPrefix(c.Key, backup.DataPrefix) {
				t.Errorf("an idle round reads %s", c.Key)
			}
			return faultstore.Fault{}
		}
		for _, base := range []string{first.ID, ""} {
			stored := len(x.vault.Keys())
			m := x.round()
			if m.CopiedObjects != 0 || m.Base != base || len(x.vault.Keys()) != stored+1 || !slices.Equal(m.Objects, first.Objects) {
				t.Errorf("got %+v", m.Summary())
			}
			x.rebuilt(m)
			x.restart()
		}
	})
}

func TestRoundResumesAfterEachWrite(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.round()
		writes := len(x.vault.Keys())
		for _, fault := range []faultstore.Fault{{Kind: faultstore.CrashAfter}, {Kind: faultstore.NotApplied, Err: objstore.ErrNoSpace}} {
			for n := range writes {
				x.vault = memstore.New(memstore.Options{})
				x.onVault = func(c faultstore.Call) faultstore.Fault {
					if c.Op == objstore.OpPut && len(x.vault.Keys()) == n {
						return fault
					}
					return faultstore.Fault{}
				}
				if _, err := backup.Run(t.Context(), x.options()); err == nil {
					t.Fatalf("write %d failed unnoticed", n)
				}
				x.onVault = noFault
				x.restart()
				x.rebuilt(x.round())
			}
		}
	})
}

func TestRoundRefusesAReplacedSource(t *testing.T) {
	remove := func(prefix string) func(*runSite) {
		return func(x *runSite) { sitetest.Must(x.Bucket.Delete(x.T.Context(), x.keys(prefix)))(x.T) }
	}
	restamp := func(edit func(*segment.Stamp)) func(*runSite) {
		return func(x *runSite) {
			stamp := sitetest.Must(segment.DecodeStamp(x.Bucket.Dump()[segment.StampKey()]))(x.T)
			edit(&stamp)
			x.overwrite(segment.StampKey(), sitetest.Must(segment.EncodeStamp(stamp))(x.T))
		}
	}
	for name, c := range map[string]struct {
		harm func(*runSite)
		want error
	}{
		"emptied":          {remove(""), backup.ErrSourceRefused},
		"no witness":       {remove(witness.Key), backup.ErrSourceRefused},
		"no journal":       {remove(segment.JournalPrefix), backup.ErrSourceRefused},
		"other class":      {restamp(func(s *segment.Stamp) { s.Class = segment.ClassExpress }), backup.ErrSourceRefused},
		"other deployment": {restamp(func(s *segment.Stamp) { s.Deployment = uuid.New() }), backup.ErrWrongDestination},
		"rebuilding":       {restamp(func(s *segment.Stamp) { s.Generation, s.Rebuilding = 1, "x" }), catalog.ErrRolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			onRunSite(t, func(t *testing.T, x *runSite) {
				x.writer.Stop()
				x.round()
				before := x.vault.Dump()
				c.harm(x)
				x.roundFails(c.want)
				x.restart()
				x.roundFails(c.want)
				if !maps.EqualFunc(before, x.vault.Dump(), bytes.Equal) {
					t.Error("the backup has changed")
				}
			})
		})
	}
}

func TestRoundRefusesAUsedDestination(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		for _, key := range []string{"data/photo", "strandline-backup"} {
			x.vault = memstore.New(memstore.Options{})
			sitetest.Must(x.store(x.vault).PutOnce(t.Context(), key, []byte(uuid.NewString()), nil))(t)
			x.restart()
			x.Want(x.runner.Every(t.Context(), time.Minute, nil), backup.ErrWrongDestination)
			if keys := x.vault.Keys(); len(keys) != 1 {
				t.Errorf("the destination has %v", keys)
			}
		}
	})
}

func TestOverwrittenObjectsKeepTheirEarlierCopies(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.Audit()
		x.write("a")
		x.writer.Stop()
		first := x.round()
		keys := slices.DeleteFunc(x.keys(""), func(key string) bool { return key == segment.StampKey() || key == witness.Key })
		for _, garbage := range []string{"", "{}", strings.Repeat("garbage", 100)} {
			for _, key := range keys {
				x.overwrite(key, []byte(garbage))
			}
			m := x.round()
			if len(m.Damaged) != len(keys) || !m.Damaged[0].Replaced || !slices.Equal(m.Objects, first.Objects) {
				t.Fatalf("%d objects were overwritten, got %+v", len(keys), m.Summary())
			}
			x.restart()
		}
		x.rebuilt(x.round())
	})
}

func TestCorruptObjectIsCopiedAgainAfterItsRepair(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.writer.Stop()
		key := slices.Max(x.keys(segment.SegPrefix))
		flip := func(b []byte) []byte { return append([]byte{^b[0]}, b[1:]...) }
		x.Bucket.Tamper(key, flip)
		m := x.round()
		if _, kept := m.Find(0, key); !kept || len(m.Damaged) != 1 || m.Damaged[0].Replaced {
			t.Fatalf("got %+v", m.Summary())
		}
		x.Bucket.Tamper(key, flip)
		time.Sleep(time.Hour)
		x.rebuilt(x.round())
	})
}

func TestRoundReplacesLostCopies(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		x.round()
		sitetest.Must(x.vault.Delete(t.Context(), x.vault.Keys()))(t)
		x.rebuilt(x.round())
		for _, key := range x.vault.Keys() {
			if strings.Contains(key, "/") {
				x.vault.Tamper(key, func(b []byte) []byte { return b[:len(b)/2] })
			}
		}
		x.rebuilt(x.round())
		x.restart()
		if m := x.round(); m.CopiedObjects != 0 {
			t.Errorf("%d objects were copied once more", m.CopiedObjects)
		}
	})
}

func TestEverySurvivesOutages(t *testing.T) {
	onRunSite(t, func(t *testing.T, x *runSite) {
		first := x.round()
		x.restart()
		downInRound := func(n int64) func(faultstore.Call) faultstore.Fault {
			return func(faultstore.Call) faultstore.Fault {
				if x.runner.Stats().Failed != n {
					return faultstore.Fault{}
				}
				if newest := x.runner.Stats().Newest.ID; newest != first.ID {
					t.Errorf("during the outage, the newest snapshot is %q", newest)
				}
				return faultstore.Fault{Kind: faultstore.NotApplied}
			}
		}
		x.onSource, x.onVault = downInRound(0), downInRound(1)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		x.Must(x.runner.Every(ctx, time.Second, func(*backup.Manifest) { stop() }))
		if s := x.runner.Stats(); s.Failed != 2 || s.Succeeded != 1 || !s.Newest.Began.After(first.Began) {
			t.Errorf("got %+v", s)
		}
	})
}

func TestTailFillsTransferOnlyNewChunks(t *testing.T) {
	if testing.Short() {
		t.Skip("writes 24 MiB")
	}
	onRunSite(t, func(t *testing.T, x *runSite) {
		const step = 8 << 20
		for range 3 {
			x.writer.Write("large", localtier.AckShared, 64, step/64)
			x.Audit()
			m, source, copies := x.round(), x.Bucket.Dump(), x.vault.Dump()
			if m.CopiedBytes > step*5/4 {
				t.Errorf("%d bytes were transferred for %d new ones", m.CopiedBytes, step)
			}
			for _, o := range m.Objects {
				if !bytes.Equal(source[o.Key], copies[backup.DataKey(o)]) {
					t.Errorf("the copy of %s differs", o.Key)
				}
			}
		}
		if keys := x.keys(segment.StreamPrefix("large")); len(keys) != 1 {
			t.Fatalf("the objects were not merged: %v", keys)
		}
		x.vault = memstore.New(memstore.Options{})
		x.restart()
		if m := x.round(); len(m.Damaged) > 0 {
			t.Errorf("copying the object in pieces found %v", m.Damaged)
		}
	})
}
