package rebuild_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// putRechunked stores rows of "big" in an object with random chunk boundaries.
func (s *site) putRechunked(random *rand.Rand, rows []row, revision uint32) {
	key := segment.StreamKey("big", 1, rows[0].Seq, revision)
	var chunks [][][]segment.Row
	for i, r := range rows {
		if i == 0 || random.IntN(2) == 0 {
			chunks = append(chunks, nil)
		}
		last := &chunks[len(chunks)-1]
		*last = append(*last, []segment.Row{{Seq: r.Seq, Payload: []byte(r.text)}})
	}
	s.put(key, encodeChunks("big", chunks...))
}

// A merge can move chunk boundaries, so a rebuild may alternate between its output and inputs that are
// not yet deleted. After a trim, no count shows that the seqs between those chunks are another stream's.
func TestCopiesWithDifferentChunks(t *testing.T) {
	effort.Long(t)
	const rows = 12
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onSite(t, func(s *site) {
				random := rand.New(rand.NewPCG(seed, 0))
				s.slot(slices.Repeat([]string{"big", "a"}, rows)...)
				s.drain()
				all, trimmed := s.want["big"], int(seed%4)
				if trimmed > 0 {
					s.trim("big", trimmed)
				}
				// The journal names revision 0. Only the merged object has the row at index only.
				only := 4 + random.IntN(rows-5)
				s.delete(s.keys(segment.ObjPrefix)...)
				s.putRechunked(random, all[1:only], 0)
				s.putRechunked(random, all[only+1:], 0)

				without := s.rebuild(func(o *rebuild.Options) { o.DryRun = true })
				hasRow := func(m rebuild.Missing) bool { return m.First <= all[only].Seq && all[only].Seq <= m.Last }
				if !slices.ContainsFunc(without.Missing, hasRow) {
					s.Errorf("without the merged object, row %d is not in %+v", all[only].Seq, without.Missing)
				}

				s.putRechunked(random, all, random.Uint32N(2))
				s.recovers()
				s.recovers()
			})
		})
	}
}
