package rebuild_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// The older copies reach further than the first chunks of the newest, and end inside its gaps.
func TestRebuildUsesTheNewestCleanedCopy(t *testing.T) {
	for _, chunkBytes := range []int64{0, 100, 1 << 20} {
		onSite(t, func(s *site) {
			for _, every := range []segment.Seq{3, 9} {
				for range 3 {
					s.recordSlot("a", "b", "a", "b", "a", "b", "a", "b")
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

// compactRecords adds a pack in which the streams a and b alternate, with four Kafka records each.
func (s *site) compactRecords() {
	s.recordSlot(slices.Repeat([]string{"a", "b"}, 4)...)
	s.drain()
}

// recordSlot is slot with Kafka records. Only their gaps span the rows of other streams.
func (s *site) recordSlot(names ...string) {
	for _, name := range names {
		r := records.Record{Offset: s.offsets[name]}
		s.offsets[name]++
		res := must(s.open().Append(s.ctx, name, []segment.Row{{Txn: r.AppendAttributes(nil, nil)}}, localtier.AckLocal))
		s.want[name] = append(s.want[name], row{Pos: segment.Pos{Epoch: res.Epoch, Seq: res.Last}})
	}
	s.ok(s.open().Flush(s.ctx))
}

// recoversCounting rebuilds, and expects the refs of stream a to count so many rows, with the cleaned ones.
func (s *site) recoversCounting(want uint64) {
	s.Helper()
	report := s.recovers()
	var rows uint64
	for _, ref := range must(s.Catalog.Plan(s.ctx, catalog.PlanRequest{Stream: "a", Limit: catalog.MaxPage})).Refs {
		rows += ref.Rows
	}
	if rows != want || !report.Verified {
		s.Fatalf("the refs count %d rows, want %d: %+v", rows, want, report)
	}
}

// The older copy has the later time, and ends inside a gap of the newer one.
func TestRebuildCountsCleanedRowsDespiteClockSkew(t *testing.T) {
	for _, chunkBytes := range []int64{0, 1 << 20} {
		onSite(t, func(s *site) {
			for _, ahead := range []time.Duration{time.Hour, 0} {
				s.compactRecords()
				(&tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}).Clean(tiertest.Cleaning{
					Streams: []string{"a"}, ChunkBytes: chunkBytes, ClockAhead: ahead, Dead: func(r *segment.Row) bool { return r.Seq > 1 },
				})
			}
			s.want["a"] = s.want["a"][:1]
			s.dropJournal()
			s.recoversCounting(8)
			refs := must(s.Catalog.Plan(s.ctx, catalog.PlanRequest{Stream: "a", Limit: catalog.MaxPage})).Refs
			if chunkBytes > 0 && len(refs) != 1 {
				s.Fatalf("the newer copy has every row in one chunk, but the refs are %+v", refs)
			}
		})
	}
}

// An uncommitted copy has the first two packs, and a cleaned one all but the first. Neither
// contains the other, so the first ends inside a gap of the second in any order of preference.
func TestRebuildCountsTheRowsOfOverlappingCopiesOnce(t *testing.T) {
	for name, cleanedFrom := range map[string]segment.Seq{"both have gaps": 3, "the first has no gap": 100} {
		for _, journal := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, journal %t", name, journal), func(t *testing.T) {
				onSite(t, func(s *site) {
					x := &tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}
					s.compactRecords()
					s.compactRecords()
					uncommitted, _ := x.PrepareCleaning(tiertest.Cleaning{Streams: []string{"a"}, ChunkBytes: 1 << 20, Dead: func(r *segment.Row) bool { return r.Seq >= cleanedFrom }})
					body := s.get(uncommitted.Key)
					s.compactRecords()
					s.compactRecords()
					s.put(uncommitted.Key, body) // draining has deleted it
					x.Clean(tiertest.Cleaning{Streams: []string{"a"}, SkipRefs: 1, ChunkBytes: 1 << 20, Dead: func(r *segment.Row) bool { return r.Seq < 31 }})
					s.want["a"] = slices.DeleteFunc(s.want["a"], func(r row) bool { return r.Seq >= min(cleanedFrom, 17) && r.Seq < 31 })
					if !journal {
						s.dropJournal()
					}
					s.recoversCounting(16)
					s.recoversCounting(16)
					s.converges()
					s.recoversCounting(16)
				})
			})
		}
	}
}

// A rewrite gives the rest of a trimmed gap its last seqs, so it starts after rows that older copies and records have.
func TestRebuildStartsAtTheRestOfATrimmedGap(t *testing.T) {
	for _, oldCopy := range []string{"none", "shared", "cleaned"} {
		t.Run(oldCopy, func(t *testing.T) {
			onSite(t, func(s *site) {
				clean := func(through segment.Seq) {
					(&tiertest.Tier{T: s.T, Catalog: s.Catalog, Store: s.store}).Clean(tiertest.Cleaning{
						Streams: []string{"a"}, ChunkBytes: 1 << 20, Dead: func(r *segment.Row) bool { return r.Seq <= through },
					})
					s.want["a"] = slices.DeleteFunc(s.want["a"], func(r row) bool { return r.Seq <= through })
				}
				for range 6 {
					s.recordSlot("a", "b", "b", "b")
					s.drain()
				}
				if oldCopy != "shared" {
					s.remove("b")
				}
				clean(13)
				s.drain()
				uploadLate := s.backUp("pack/")
				trimmed := must(s.Catalog.TrimStream(s.ctx, "a", segment.Pos{Epoch: 1, Seq: 2}))
				s.ok(s.Catalog.Arm(s.ctx, catalog.DutyPurge, catalog.StreamID(trimmed.ID), "", 0))
				s.drain()
				clean(17)
				s.drain()
				if refs := must(s.Catalog.Plan(s.ctx, catalog.PlanRequest{Stream: "a", Limit: 1})).Refs; refs[0].First <= 9 {
					s.Fatalf("the gap was not rewritten: %+v", refs)
				}
				if oldCopy == "cleaned" {
					uploadLate()
				}
				s.recovers()
				s.recovers()
			})
		})
	}
}
