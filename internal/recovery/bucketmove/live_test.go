package bucketmove

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestResumeAfterAFailureAtEveryWrite(t *testing.T) {
	stages := map[stage]bool{}
	for limit, failed := 0, true; failed; limit++ {
		withFixture(t, func(t *testing.T, f *fixture) {
			left := limit
			f.hook = func(string) error {
				if f.usable(f.Store) && f.usable(f.target) {
					t.Fatal("both buckets are usable")
				}
				if left--; left < 0 {
					return objstore.ErrDenied
				}
				return nil
			}
			_, err := f.move()
			failed, f.hook = err != nil, noHook
			stages[f.open().from.stage] = true
			f.finish()
		})
	}
	if len(stages) != 3 {
		t.Errorf("the failures reached only the stages %v", stages)
	}
}

func TestRunningDeploymentIsNotClosedOrCopiedTwice(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		clear(f.on)
		_, err := f.move()
		wantError(t, err, context.DeadlineExceeded)
		if !f.usable(f.Store) {
			t.Fatal("the bucket was closed under its writer")
		}
		f.stop()
		if result := f.finish(); result.Objects != 0 {
			t.Errorf("the resumed move copied %d objects again", result.Objects)
		}
	})
}

func TestProcessThatStartsLateDelaysTheMove(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.on[whenClosed] = func() {
			_, err := f.Catalog.RegisterAuditor(t.Context(), "late", time.Minute)
			must(t, err)
		}
		f.on["Waiting for the auditors"] = func() {
			f.Put("late", []byte("x"))
			f.stop()
		}
		f.finish()
		if len(f.on) > 0 {
			t.Error("the move did not wait")
		}
	})
}

func TestWriterWithoutShardsDelaysTheMoveUntilItIsDead(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.stop()
		_, err := f.Catalog.UpdateState(t.Context(), assign.Member{ID: "spare", Epoch: 1}.Put())
		must(t, err)
		f.on = map[string]func(){"Waiting for the writer": f.stop}
		f.finish()
		if len(f.on) > 0 {
			t.Error("the move did not wait")
		}
	})
}

func TestIncompleteListingDeletesNoCopy(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.Put("kept", []byte("x"))
		f.on[whenClosed] = func() { f.unlisted = "old/kept" }
		f.finish()
	})
}

func TestMoveDoesNotCommitWithoutAnUnlistedObject(t *testing.T) {
	for _, prefix := range []string{segment.SegPrefix, segment.TopologyPrefix, segment.WitnessKey(), segment.JournalPrefix} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.Put(segment.SlotKey(segment.Chain{Epoch: 1}, 1), []byte("not registered yet"))
			f.Put(segment.TopologyKey(1), []byte("epoch"))
			entry := witness.Entry{Number: 7}
			f.Put(segment.JournalKey(entry.Generation, entry.Number, 0), []byte("a delete"))
			must(t, witness.New(f.Catalog, f.Classes).Record(t.Context(), entry))
			for o, err := range f.Store.ListSorted(t.Context(), prefix) {
				must(t, err)
				if _, err := segment.ParseKey(o.Key); err == nil {
					f.unlisted = "old/" + o.Key
				}
			}
			if _, err := f.move(); err == nil || f.usable(f.target) {
				t.Fatalf("the move finished without %s", f.unlisted)
			}
			f.unlisted = ""
			f.finish()
		})
	}
}

func TestGarbledCopyIsNotTrustedLater(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.Put("kept", []byte("x"))
		f.garbled = "kept"
		_, err := f.move()
		wantError(t, err, objcopy.ErrDiffers)
		f.garbled = ""
		f.finish()
	})
}

func TestCopyThatWasNotReadBackIsNotTrustedLater(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.Put("kept", []byte("x"))
		f.garbled = "kept"
		f.hook = func(string) error {
			if f.contents(f.target)["kept"] == "" {
				return nil
			}
			f.hook, f.garbled = noHook, ""
			return objstore.ErrDenied
		}
		_, err := f.move()
		wantError(t, err, objstore.ErrDenied)
		f.finish()
	})
}

func TestEarlierRunLeavesTheNewBucketAlone(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.on[whenClosed] = func() {
			f.finish()
			_, err := f.target.PutOnce(t.Context(), "new", []byte("x"), nil)
			must(t, err)
		}
		_, err := f.move()
		wantError(t, err, errSuperseded)
		_, err = f.move()
		must(t, err)
		if f.contents(f.target)["new"] != "x" {
			t.Error("an object of the moved deployment was deleted")
		}
	})
}

func TestClosedMoveRefusesOtherTargetsAndCanBeCancelled(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.on[whenClosed] = func() { f.hook = func(string) error { return objstore.ErrDenied } }
		_, err := f.move()
		wantError(t, err, objstore.ErrDenied)
		abandoned := f.target
		f.hook, f.target = noHook, f.store(memstore.New(memstore.Options{}))
		_, err = f.move()
		wantError(t, err, check.ErrNotMine)

		must(t, f.open().cancel(t.Context()))
		if !f.usable(f.Store) {
			t.Fatal("the old bucket is still closed")
		}
		f.finish()
		wantError(t, f.open().cancel(t.Context()), check.ErrNotMine)
		f.target = abandoned
		_, err = f.move()
		wantError(t, err, check.ErrNotMine)
	})
}

func TestUsedTargetIsRefused(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		_, err := f.target.PutOnce(t.Context(), "photo", []byte("x"), nil)
		must(t, err)
		f.hook = func(key string) error {
			t.Errorf("%s was written", key)
			return nil
		}
		for _, f.target = range []*objstore.Store{f.target, f.Store} {
			_, err = f.move()
			wantError(t, err, check.ErrNotMine)
		}
	})
}

func TestStoresAfterKeepsReplicasAndClasses(t *testing.T) {
	got := StoresAfter([]string{"express=e", "standard=a,b,c"}, "new")
	if !slices.Equal(got, []string{"standard=new,b,c", "express=e"}) {
		t.Errorf("got %q", got)
	}
}

func FuzzParseMark(f *testing.F) {
	f.Add("standard")
	f.Add(string(mark{stageClosed, "file:///a (b)", "A", "B"}.class()))
	f.Fuzz(func(t *testing.T, class string) {
		if m := parseMark(segment.Class(class)); m.stage != "" && string(m.class()) != class {
			t.Errorf("%q became %q", class, m.class())
		}
	})
}
