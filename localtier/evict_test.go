package localtier

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// filesContaining lists the files of a shard's directory that contain text.
func filesContaining(t *testing.T, s *shardLog, text string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() || e.Name() == segment.LockFile {
			continue
		}
		body, err := os.ReadFile(filepath.Join(s.dir, e.Name()))
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		if bytes.Contains(body, []byte(text)) {
			names = append(names, e.Name())
		}
	}
	return names
}

// deleteAndCondemn deletes a stream and does the auditor's work up to condemning the
// leading slots that held nothing else.
func (w *world) deleteAndCondemn(stream string) {
	w.t.Helper()
	must := func(err error) {
		w.t.Helper()
		if err != nil {
			w.t.Fatal(err)
		}
	}
	ctx, chain := w.t.Context(), w.chain(0).Chain
	s, err := w.cat.DeleteStream(ctx, stream)
	must(err)
	page, err := w.cat.WalkStream(ctx, s.ID, 100)
	must(err)
	_, err = w.cat.RetireRefs(ctx, page.Dead)
	must(err)
	markers, err := w.cat.MarkersOf(ctx, catalog.DutySettle, "", 100)
	must(err)
	for _, m := range markers {
		_, err = w.cat.ResolveSettled(ctx, chain, []catalog.MarkerRef{m.MarkerRef})
		must(err)
	}
	row, err := w.cat.AdvanceRewritten(ctx, chain, catalog.ReleaseSlots)
	must(err)
	m, err := w.cat.Marker(ctx, catalog.DutyTrimCheck, catalog.ChainID(chain))
	must(err)
	_, err = w.cat.CondemnSlots(ctx, m.MarkerRef, chain, row.Condemned, row.Rewritten)
	must(err)
}

func TestDeletedRowsLeaveTheDisk(t *testing.T) {
	const secret = "a deleted payload"
	for name, c := range map[string]struct{ consumer, later, takeover, hydrateAll bool }{
		"newest segment of an idle shard": {},
		"spare file":                      {later: true},
		"held by a consumer":              {consumer: true, later: true},
		"hydrated for a consumer":         {consumer: true, later: true, takeover: true},
		"hydrate all":                     {later: true, takeover: true, hydrateAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			w, dir := newWorld(t, 1), "a"
			wr := w.open(dir)
			if c.consumer {
				mustCreate(t, wr, "stalled", 0)
			}
			for range 2 { // large enough to be recycled as spare files
				w.mustAppend(wr, "gone", AckLocal, string(make([]byte, 600<<10))+secret, string(make([]byte, 600<<10)))
				w.flush(wr)
			}
			if c.later {
				w.mustAppend(wr, "kept", AckShared, "a live payload")
			}
			w.mustClose(wr)
			if c.takeover {
				dir = "b"
			}
			wr = w.open(dir, func(o *Options) { o.Config.HydrateAll = c.hydrateAll })
			s, done := wr.shards[0], map[segment.Shard]evictState{}
			s.hydrator.wait()
			s.housekeep(t.Context())
			if err := wr.evict(t.Context(), done); err != nil || len(filesContaining(t, s, secret)) == 0 {
				t.Fatalf("no local copy before the delete: %v", err)
			}
			noError(t, os.WriteFile(filepath.Join(s.dir, segment.TornName(1)), []byte(secret), 0o600))
			w.deleteAndCondemn("gone")
			if err := wr.evict(t.Context(), done); err != nil {
				t.Fatal(err)
			}
			if left := filesContaining(t, s, secret); len(left) > 0 {
				t.Errorf("still in %v", left)
			}
			if c.later && len(filesContaining(t, s, "a live payload")) == 0 {
				t.Error("a segment whose slot is not condemned was evicted")
			}
			w.mustClose(wr)
			wr = w.open(dir)
			next := w.chain(0).NextSeq
			w.mustAppend(wr, "kept", AckShared, "after a restart")
			if row := w.chain(0); row.NextSeq != next+1 || c.consumer && len(row.Consumers) != 1 {
				t.Errorf("after a restart: %+v", row)
			}
			w.mustClose(wr)
		})
	}
}
