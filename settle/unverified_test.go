package settle

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// wrongSum is a catalog in which the refs of stream s disagree with their chunks.
type wrongSum struct{ catalog.Catalog }

func (c wrongSum) Liveness(ctx context.Context, key string) ([]catalog.LiveRef, error) {
	refs, err := c.Catalog.Liveness(ctx, key)
	for i := range refs {
		if refs[i].Stream == "s" {
			refs[i].RowSum++
		}
	}
	return refs, err
}

// rewritePack settles the streams a and s into one pack, with several chunks of s, and rewrites that.
// It expects that no ref names an object with a chunk that is unused, which nothing would erase.
func (x *tier) rewritePack(cat catalog.Catalog, before func(key string)) Report {
	x.t.Helper()
	cfg := now()
	cfg.StreamObjectMin = 64 << 20
	x.slot(write{stream: "a", rows: 2, size: 100}, write{stream: "s", rows: 30, size: 100 << 10, noise: true})
	x.settle(x.settler(cfg))
	key := x.keyOf("s")
	if ref := x.refsOf("s")[0]; ref.Chunks < 2 || key != x.keyOf("a") {
		x.t.Fatalf("want several chunks in a shared pack, got %+v", ref)
	}
	before(key)
	must(x.t, x.db.Arm(x.t.Context(), catalog.DutyGC, key, segment.ClassStandard, 0))
	rep, err := x.settlerOn(x.store, cat, cfg).RunMarker(x.t.Context(), x.taken(catalog.DutyGC), "settler-1")
	must(x.t, err)
	moved := x.keyOf("a")
	if moved == key {
		x.t.Fatalf("stream a was not moved: %+v", rep)
	}
	footer, _, err := readTail(x.t.Context(), x.store, moved)
	must(x.t, err)
	if slices.ContainsFunc(footer.Chunks, func(c segment.Chunk) bool { return x.keyOf(c.Stream) != moved }) {
		x.t.Errorf("%s has rows that no ref names", moved)
	}
	return rep
}

func TestRowsThatDisagreeWithTheirRefStayOutOfANewPack(t *testing.T) {
	x := newTier(t)
	rep := x.rewritePack(wrongSum{x.db}, func(string) {})
	if len(rep.Failures) != 1 || rep.Failures[0].Stream != "s" || !segment.IsStructural(rep.Failures[0].Err) {
		t.Errorf("report %+v", rep)
	}
	x.corruptionIsAudited(t)
}

func TestExistingPackWithAWrongChunkIsNotAdopted(t *testing.T) {
	x := newTier(t)
	rep := x.rewritePack(x.db, func(key string) {
		body, _, err := x.store.ReadAll(t.Context(), key, 1<<30)
		must(t, err)
		footer, _, err := readTail(t.Context(), x.store, key)
		must(t, err)
		footer.Chunks[len(footer.Chunks)-1].RowSum++
		var wrong bytes.Buffer
		w := segment.NewObjectWriter(&wrong, &segment.Footer{Kind: segment.ObjPack, Object: uuid.New(), Created: 1})
		for _, c := range footer.Chunks {
			must(t, w.AddStored(c, body[c.Offset:c.End()]))
		}
		_, err = w.Finish()
		must(t, err)
		k, err := segment.ParseKey(key)
		must(t, err)
		_, err = x.store.PutOnce(t.Context(), segment.PackKey(k.Chain, k.ID, k.LastID, k.Revision+1), wrong.Bytes(), nil)
		must(t, err)
	})
	if len(rep.Failures) != 0 {
		t.Errorf("report %+v", rep)
	}
	x.corruptionIsAudited(t)
}
