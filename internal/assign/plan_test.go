package assign

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Members that plan separately on one view reach an even spread with the fewest moves.
func TestPlansAgree(t *testing.T) {
	for _, c := range []struct {
		loads []int
		moves int
	}{{[]int{1, 0, 0}, 0}, {[]int{2, 2, 0}, 1}, {[]int{32, 32, 0, 0}, 32}, {[]int{0, 9, 1}, 5}} {
		v := &View{}
		for i, load := range c.loads {
			id := string(rune('a' + i))
			v.Members = append(v.Members, Member{ID: id, Address: id, Stable: true})
			for range load {
				row := catalog.ChainRow{Chain: segment.Chain{Shard: segment.Shard(len(v.Shards))}, Term: 1}
				v.Shards = append(v.Shards, Shard{row, Claim{Member: id, Term: 1}})
			}
		}
		name, moves := fmt.Sprint(c.loads), 0
		for i, m := range v.Members {
			var p Planner
			p.Observe(v, time.Now())
			for _, move := range p.Plan(v, m, nil).Give {
				c.loads[i]--
				c.loads[move.To.ID[0]-'a']++
				moves++
			}
		}
		if slices.Max(c.loads)-slices.Min(c.loads) > 1 || moves != c.moves {
			t.Errorf("%s became %v in %d moves, want %d", name, c.loads, moves, c.moves)
		}
	}
}

func FuzzClaim(f *testing.F) {
	f.Add([]byte(`{"member":"a","term":3,"local":true}`))
	f.Add([]byte(`{"term":3,"local":"yes"}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		claim := ClaimOf(catalog.StateRecord{Value: value, Version: 7})
		put := claim.Put(segment.Chain{})
		if again := ClaimOf(catalog.StateRecord{Value: put.Value, Version: 7}); again != claim || put.Expect != 7 {
			t.Errorf("%+v became %+v", claim, again)
		}
	})
}
