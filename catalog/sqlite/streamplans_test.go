package sqlite

import (
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func TestStreamOnlyPlanSeesEachCommitOfAnotherProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "catalog.db")
	d := openAt(t, path, nil)
	prepareChain(t, d)
	absorbN(t, d, 8, 1)
	other := openAt(t, path, nil)
	streams, err := d.Streams(t.Context(), "", 1)
	if err != nil {
		t.Fatal(err)
	}
	request := catalog.PlanRequest{Stream: streams[0].Name, StreamOnly: true}
	for seq := segment.Seq(2); seq < 8; seq++ {
		live := segment.Pos{Epoch: 1, Seq: seq}
		if _, err := other.TrimStream(t.Context(), request.Stream, live); err != nil {
			t.Fatal(err)
		}
		before := d.streamPlans.emptied
		for range 3 * cap(d.readers) {
			if p, err := d.Plan(t.Context(), request); err != nil || p.LiveFrom != live {
				t.Fatalf("the stream lives from %s, want %s: %v", p.LiveFrom, live, err)
			}
		}
		if got := d.streamPlans.emptied - before; got != uint64(cap(d.readers)) || len(d.streamPlans.byStream) != 1 {
			t.Errorf("the cache was emptied %d times, want once per connection", got)
		}
	}
}
