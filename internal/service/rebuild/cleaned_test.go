package rebuild_test

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/segment"
)

// The older copies reach further than the first chunks of the newest, and end inside its gaps.
func TestRebuildUsesTheNewestCleanedCopy(t *testing.T) {
	for _, chunkBytes := range []int64{0, 100, 1 << 20} {
		onSite(t, func(s *site) {
			for _, every := range []segment.Seq{3, 9} {
				for range 3 {
					s.slot("a", "b", "a", "b", "a", "b", "a", "b")
					s.compact()
				}
				s.drain()
				(&tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}).Clean(tiertest.Cleaning{
					Streams: []string{"a"}, ChunkBytes: chunkBytes, Dead: func(r *segment.Row) bool { return r.Seq%every != 0 },
				})
				s.want["a"] = slices.DeleteFunc(s.want["a"], func(r row) bool { return r.Seq%every != 0 })
			}
			s.slot("a")
			s.dropJournal()
			if report := s.recovers(); !report.Verified {
				s.Fatalf("%+v", report)
			}
			must(s.Catalog.TrimStream(s.ctx, "a", segment.Pos{Epoch: 1, Seq: 14}))
			s.want["a"] = s.want["a"][1:]
			s.recovers()
			s.converges()
			s.recovers()
		})
	}
}

// The older copy has the later time, and ends inside a gap of the newer one.
func TestRebuildCountsCleanedRowsDespiteClockSkew(t *testing.T) {
	for _, chunkBytes := range []int64{0, 1 << 20} {
		onSite(t, func(s *site) {
			for _, ahead := range []time.Duration{time.Hour, 0} {
				s.slot("a", "b", "a", "b", "a", "b", "a", "b")
				s.compact()
				s.drain()
				(&tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}).Clean(tiertest.Cleaning{
					Streams: []string{"a"}, ChunkBytes: chunkBytes, ClockAhead: ahead, Dead: func(r *segment.Row) bool { return r.Seq > 1 },
				})
			}
			want := uint64(len(s.want["a"]))
			s.want["a"] = s.want["a"][:1]
			s.dropJournal()
			s.recovers()
			var rows uint64
			for _, ref := range must(s.Catalog.Plan(s.ctx, catalog.PlanRequest{Stream: "a", Limit: catalog.MaxPage})).Refs {
				rows += ref.Rows
			}
			if rows != want {
				s.Fatalf("the refs count %d rows, want %d", rows, want)
			}
		})
	}
}
