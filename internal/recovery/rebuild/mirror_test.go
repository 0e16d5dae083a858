package rebuild_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// enableMirror starts a writer that publishes only when it is flushed, and opens its gate.
func (s *site) enableMirror() mirrortable.Store {
	table := s.Direct.Mirror()
	s.ok(table.Enable(s.ctx))
	o := s.WriterOptions(must(s.Catalog.Topologies(s.ctx))[0])
	o.Config.WAL.FS, o.Config.MinFreeDisk, o.Config.WAL.SegmentAge = s.disk, -1, 24*time.Hour
	s.writer = must(localtier.Open(s.ctx, o))
	s.slot("a")
	return table
}

func (s *site) mirrored(names ...string) {
	for _, name := range names {
		text := uuid.NewString()
		res := must(s.writer.Append(s.ctx, name, []segment.Row{{Payload: []byte(text)}}, localtier.AckMirrored))
		s.want[name] = append(s.want[name], row{segment.Pos{Epoch: res.Epoch, Seq: res.Last}, text})
	}
}

// mirrorUnderTwoKeys mirrors rows 2 and 3, and then rows 4 and 5 under a key whose object it returns.
func (s *site) mirrorUnderTwoKeys(table mirrortable.Store) string {
	s.mirrored("a", "b")
	first := must(table.Status(s.ctx)).Keys[0].ID
	s.ok(table.RevokeKeys(s.ctx, []mirrortable.KeyID{first}))
	s.mirrored("a", "a")
	return slices.DeleteFunc(s.keys(mirror.KeyPrefix), func(key string) bool { return key == mirror.KeyObject(first) })[0]
}

func (s *site) withPrevious(o *rebuild.Options) { o.Previous = s.Direct }

func hasNote(r *rebuild.Report, text string) bool {
	return slices.ContainsFunc(r.Notes, func(note string) bool { return strings.Contains(note, text) })
}

func TestRebuildPublishesMirroredRows(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		table := s.enableMirror()
		s.mirrorUnderTwoKeys(table)
		dry := s.rebuild(s.withPrevious, func(o *rebuild.Options) { o.DryRun = true })
		if dry.Incomplete() || !hasNote(dry, "4 mirrored rows") || must(table.Status(s.ctx)).Draining {
			s.Fatalf("dry run: %+v", dry)
		}
		report := s.rebuild(s.withPrevious, func(o *rebuild.Options) {
			o.Wait = func(context.Context, time.Duration) error { s.mirrored("b"); return nil } // the writer is still running
		})
		if !report.Verified || report.Rows != 6 || hasNote(report, "salvage") {
			s.Errorf("report: %+v", report)
		}
		if gate := must(table.Status(s.ctx)).Gates[0]; gate.Term != 0 {
			s.Errorf("the old writer can still mirror: %+v", gate)
		}
		s.abandon()
		if rows := s.quarantined(); rows != 0 {
			s.Errorf("%d rows were quarantined", rows)
		}
		if s.converges(); len(s.keys(mirror.KeyPrefix)) > 0 {
			s.Errorf("keys remain: %v", s.keys(mirror.KeyPrefix))
		}
	})
}

func TestRebuildAfterAnInterruptedReplay(t *testing.T) {
	t.Parallel()
	for _, previous := range []bool{true, false} {
		onSite(t, func(s *site) {
			s.enableMirror()
			s.mirrored("a", "b")
			o, crash := options(s.Classes, nil), errors.New("crash")
			o.Previous, o.Create = s.Direct, func(context.Context) (catalog.Catalog, error) { return nil, crash }
			if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, crash) {
				s.Fatal(err)
			}
			report := s.rebuild(func(o *rebuild.Options) {
				if previous {
					s.withPrevious(o)
				}
			})
			if s.checkRows(); report.Incomplete() {
				s.Errorf("report: %+v", report)
			}
		})
	}
}

func TestWriterPublishesDuringTheReplay(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.enableMirror()
		s.mirrored("a", "b")
		report := s.rebuild(func(o *rebuild.Options) {
			o.Previous = verbs.Around(s.Direct, func(ctx context.Context, v verbs.Verb, call func(context.Context) error) error {
				if v.Name == "ReadMirror" {
					s.abandon() // publishes
				}
				return call(ctx)
			})
		})
		if s.checkRows(); report.Incomplete() {
			s.Errorf("report: %+v", report)
		}
	})
}

func TestRebuildStopsIfTheMirrorIsUnreachable(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"DrainMirror", "MirrorStatus", "ReadMirror"} {
		onSite(t, func(s *site) {
			s.enableMirror()
			s.mirrored("a")
			o := options(s.Classes, memory.New(memory.Options{}))
			o.Previous = verbs.Around(s.Direct, func(ctx context.Context, v verbs.Verb, call func(context.Context) error) error {
				if v.Name == verb {
					return catalog.ErrUnavailable
				}
				return call(ctx)
			})
			if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, catalog.ErrUnavailable) {
				s.Fatalf("%s: %v", verb, err)
			}
			s.rebuild(s.withPrevious)
			s.checkRows()
		})
	}
}

func TestRebuildIntoAnEmptyDatabaseFollowsOneThatTheMirrorStopped(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.enableMirror()
		s.mirrored("b")
		o := options(s.Classes, memory.New(memory.Options{}))
		o.Previous = verbs.Around(s.Direct, func(ctx context.Context, v verbs.Verb, call func(context.Context) error) error {
			if v.Name == "MirrorStatus" {
				return catalog.ErrUnavailable
			}
			return call(ctx)
		})
		if _, err := rebuild.Run(s.ctx, o); err == nil || !strings.Contains(err.Error(), "empty database") {
			s.Fatal(err)
		}
		if report := s.rebuild(); !hasNote(report, "salvage") {
			s.Errorf("notes: %q", report.Notes)
		}
		if s.abandon(); s.salvage().Rows != 1 {
			s.Error("the row was not salvaged")
		}
	})
}

func TestRebuildWithoutKeysAsksForNoSalvage(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		if report := s.rebuild(func(o *rebuild.Options) { o.CanMirror = true }); hasNote(report, "salvage") {
			s.Errorf("notes: %q", report.Notes)
		}
	})
}

func TestRebuildWithoutTheMirrorAsksForSalvage(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.enableMirror()
		s.mirrored("b")
		if report := s.rebuild(); !hasNote(report, "salvage") {
			s.Errorf("notes: %q", report.Notes)
		}
		if s.abandon(); s.quarantined() != 1 {
			s.Error("the row is not available for salvage")
		}
	})
}

func TestRebuildFindsMirrorKeysThatTheListingOmits(t *testing.T) {
	t.Parallel()
	for _, hasPrevious := range []bool{false, true} {
		onSite(t, func(s *site) {
			s.enableMirror()
			s.mirrored("b")
			// Without a catalog that names the key, only a listing of its own prefix can show it.
			omitting := faultstore.Omitting(s.store.Driver(), func(prefix, key string) bool {
				return strings.HasPrefix(key, mirror.KeyPrefix) && (hasPrevious || prefix == "")
			})
			report := s.rebuild(func(o *rebuild.Options) {
				o.Classes, o.CanMirror = objstore.Classes{"standard": {newStore(omitting)}}, true
				if hasPrevious {
					s.withPrevious(o)
				}
			})
			if !hasNote(report, mirror.KeyPrefix) || hasNote(report, "salvage") == hasPrevious {
				s.Errorf("with a previous catalog %t: %q", hasPrevious, report.Notes)
			}
		})
	}
}

func TestRebuildHoldsTheKeysOfDamagedRows(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.put(s.mirrorUnderTwoKeys(s.enableMirror()), []byte("corrupt"))
		s.want["a"] = s.want["a"][:2]
		s.expectMissing(s.rebuild(s.withPrevious), ":4-5")
		s.abandon()
		s.rebuild() // the hold is in the journal
		if s.drain(); len(s.keys(mirror.KeyPrefix)) != 2 {
			s.Fatalf("keys: %v", s.keys(mirror.KeyPrefix))
		}
		loss := must(mirror.FindLoss(s.ctx, s.Catalog, s.Classes))
		s.ok(loss.Accept(s.ctx, s.Catalog))
		if s.converges(); len(loss.HeldKeys) != 2 || len(s.keys(mirror.KeyPrefix)) > 0 {
			s.Errorf("released %v, and %v remain", loss.HeldKeys, s.keys(mirror.KeyPrefix))
		}
	})
}

func TestStaleMirrorDoesNotRestoreDeletedRows(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.enableMirror()
		s.mirrored("b", "b")
		stale := memory.New(memory.Options{})
		stale.Restore(s.Direct.(*memory.Catalog).Snapshot())
		s.slot("a")
		s.remove("b")
		s.drain()
		s.ok(stale.Mirror().Enable(s.ctx))
		report := s.rebuild(func(o *rebuild.Options) { o.Previous = stale })
		if s.checkRows(); report.Incomplete() || hasNote(report, "accept-loss") {
			s.Errorf("report: %+v", report)
		}
	})
}

func TestStaleMirrorRevealsALostLastSlot(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.enableMirror()
		s.slot("b")
		s.drain() // writes a checkpoint
		s.slot("a", "a")
		lost := slices.Max(s.keys("seg/"))
		stale := memory.New(memory.Options{})
		stale.Restore(s.Direct.(*memory.Catalog).Snapshot())
		s.ok(stale.Mirror().Enable(s.ctx))
		s.remove("b") // the snapshot is now stale
		s.delete(lost)
		report := s.rebuild(func(o *rebuild.Options) { o.Previous = stale })
		s.expectMissing(report, ":3-0", "a:3-4", "b:3-4")
		if m := report.Missing[0]; m.Key != lost || strings.Contains(m.Reason, "corrupt") {
			s.Errorf("want %s reported as missing: %+v", lost, m)
		}
		if _, err := s.read("a", segment.Pos{}); !errors.Is(err, coldload.ErrLost) {
			s.Errorf("read across the lost slot: %v", err)
		}
	})
}

func TestRebuildPublishesMirroredRowsAfterALostSlot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ stale, corrupt bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		onSite(t, func(s *site) {
			s.enableMirror()
			s.slot("b")
			s.drain() // writes a checkpoint
			s.slot("a", "a")
			lost := slices.Max(s.keys("seg/"))
			s.mirrored("a", "a")
			previous := memory.New(memory.Options{})
			previous.Restore(s.Direct.(*memory.Catalog).Snapshot())
			s.ok(previous.Mirror().Enable(s.ctx))
			if c.stale {
				s.remove("b")
			}
			if s.delete(lost); c.corrupt {
				s.put(lost, []byte("corrupt"))
			}
			report := s.rebuild(func(o *rebuild.Options) { o.Previous = previous })
			otherRows := func(m rebuild.Missing) bool { return m.First != 3 || m.Last != 4 }
			if !report.Incomplete() || slices.ContainsFunc(report.Missing, otherRows) {
				s.Errorf("%+v: want only the slot's rows reported: %+v", c, report.Missing)
			}
			if _, err := s.read("a", segment.Pos{}); !errors.Is(err, coldload.ErrLost) {
				s.Errorf("%+v: read across the lost slot: %v", c, err)
			}
			want := s.want["a"][3:]
			if got, err := s.read("a", segment.Pos{Epoch: 1, Seq: 5}); err != nil || !slices.Equal(got, want) {
				s.Errorf("%+v: got %v, %v after the lost slot, want %v", c, got, err, want)
			}
		})
	}
}
