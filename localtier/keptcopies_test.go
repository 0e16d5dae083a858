package localtier

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestEvictionSavesOnlyTheKeptSlot(t *testing.T) {
	t.Parallel()
	for _, missing := range []bool{false, true} {
		w, ctx := newWorld(t, 1), t.Context()
		wr := w.open("a")
		w.mustAppend(wr, "damaged", AckShared, "the only copy")
		slot := segment.Key{Kind: segment.KeySlot, Chain: w.chain(0).Chain, ID: w.chain(0).AbsorbedEnd - 1}
		w.mustAppend(wr, "gone", AckShared, "a purged payload")
		noError(t, w.cat.Arm(ctx, catalog.DutyTrimCheck, slot.String(), segment.ClassStandard, 0))
		w.deleteAndCondemn("gone")
		noError(t, wr.evict(ctx, map[segment.Shard]evictState{}))
		if left := filesContaining(t, wr.shards[0], "a purged payload"); len(left) > 0 {
			t.Errorf("the purged row is still in %v", left)
		}

		object, err := os.ReadFile(filepath.Join(wr.opts.Dir, lostrows.CopyPath(slot)))
		noError(t, err)
		refs, err := w.cat.Liveness(ctx, slot.String())
		noError(t, err)
		if xxhash.Sum64(object[refs[0].Offset:][:refs[0].Stored]) != refs[0].Sum {
			t.Error("the copy does not serve the slot's ref")
		}

		opts := wr.opts
		if missing {
			opts.Classes = objstore.Classes{string(segment.ClassStandard): newWorld(t, 1).set}
		}
		wantCopy := func(when string, want bool) {
			t.Helper()
			noError(t, pruneKeptCopies(ctx, &opts))
			files, err := os.ReadDir(filepath.Join(opts.Dir, lostrows.CopyDir))
			noError(t, err)
			if (len(files) > 0) != want {
				t.Errorf("missing %t, %s: the copies are %v", missing, when, files)
			}
		}
		wantCopy("while its rows are live", true)
		_, err = w.cat.DeleteStream(ctx, "damaged")
		noError(t, err)
		wantCopy("after a delete", !missing)
		marker, err := w.cat.Marker(ctx, catalog.DutyTrimCheck, slot.String())
		noError(t, err)
		noError(t, w.cat.Resolve(ctx, marker.MarkerRef))
		wantCopy("after its release", false)
		w.mustClose(wr)
	}
}

func TestStaleCatalogDeletesNoKeptCopy(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, 1), t.Context()
	wr := w.open("a")
	w.mustClose(wr)
	path := filepath.Join(wr.opts.Dir, lostrows.CopyPath(segment.Key{Kind: segment.KeySlot, Chain: w.chain(0).Chain, ID: 1}))
	noError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	noError(t, os.WriteFile(path, []byte("the only copy"), 0o644))
	_, err := witness.Revoke(ctx, wr.opts.Classes, 1)
	noError(t, err)
	if err := pruneKeptCopies(ctx, &wr.opts); !witness.IsStale(err) {
		t.Errorf("got %v, want a stale catalog", err)
	}
	_, err = os.Stat(path)
	noError(t, err)
}
