package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// A server looks up the term for its tokens after it has planned a read. If the catalog is restored
// in between, a token with the older term would later be reported as forked, although no row was lost.
func TestTokensOmitTheTermOfARestoredCatalog(t *testing.T) {
	for _, c := range []struct{ name, method, target, plan, lookup string }{
		{"stream", http.MethodGet, "/v1/streams/a/rows?from=1.2&follow=true&limit=1", "Plan", "Terms"},
		{"shard", http.MethodGet, "/v1/shards/0/rows?epoch=1&from=2&follow=true&limit=1", "Slots", "Terms"},
		{"cursor", http.MethodPost, "/v1/streams/a/cursors/c/pull", "Plan", "Chain"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t, 1)
			s.append("a", "in term 1")
			s.flush()
			if w, p := do(t, s.withCursors(), http.MethodPut, "/v1/streams/a/cursors/c?to=end", "", nil); w.Code != http.StatusOK {
				t.Fatalf("create the cursor: %+v", p)
			}
			backup := s.cat.Snapshot()
			s.takeover(true)
			s.append("a", "in term 2")
			s.flush()
			s.reshard(1) // a writer reads an earlier epoch from the bucket, as a reader does
			s.must(witness.New(s.cat, s.classes).Advance(t.Context()))

			var planned atomic.Bool
			var restores atomic.Int64
			restoring := verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, run func(context.Context) error) error {
				if v.Name == c.lookup && planned.Load() && restores.CompareAndSwap(0, 1) {
					s.cat.Restore(backup)
				}
				planned.CompareAndSwap(false, v.Name == c.plan)
				return run(ctx)
			})
			guard := witness.NewGuard(restoring, s.classes, slog.New(slog.DiscardHandler))
			guard.WatchIncarnations(restores.Load)
			cat := guard.Catalog()
			reader, err := coldload.New(cat, s.classes, coldload.Config{})
			s.must(err)
			routes := handlerOf(setup{
				Writer: s.writer, Reader: reader, Catalog: cat, Trimmer: s.cat, Streams: streamops.New(cat, s.classes, reader), Epoch: 2, Shards: 1,
			})

			w, _ := do(t, routes, c.method, c.target, "", nil)
			if restores.Load() == 0 {
				t.Fatalf("the catalog was not restored during the read: %s", w.Body)
			}
			if strings.Contains(w.Body.String(), "e1.t1.2") {
				t.Errorf("a row of term 2 has a token of term 1: %s", w.Body)
			}
			if !strings.Contains(w.Body.String(), `"rolled-back"`) {
				t.Errorf("the response does not report the restore: %s", w.Body)
			}
		})
	}
}
