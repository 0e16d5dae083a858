package assign

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

// rebalance lets three members with two shards each plan for four minutes.
func rebalance(weights Weights, lastDigest string) (highest, moves int) {
	v := &View{Weights: weights}
	for _, id := range []string{"a", "b", "c"} {
		v.Members = append(v.Members, Member{ID: id, Address: id, Stable: true, Weights: weights.Digest()})
		for range 2 {
			row := catalog.ChainRow{Chain: segment.Chain{Shard: segment.Shard(len(v.Shards))}, Term: 1}
			v.Shards = append(v.Shards, Shard{row, Claim{Member: id, Term: 1}})
		}
	}
	v.Members[2].Weights = lastDigest
	planners, now := make([]Planner, 3), time.Now()
	for range 60 {
		now = now.Add(4 * time.Second)
		var planned []Move
		for i := range planners {
			v.Members[i].Version++
			planners[i].Observe(v, now)
			planned = append(planned, planners[i].Plan(v, v.Members[i], nil).Give...)
		}
		for _, m := range planned {
			s := &v.Shards[m.Shard]
			s.Row.Term++
			s.Claim = Claim{Member: m.To.ID, Term: s.Row.Term}
		}
		moves += len(planned)
	}
	loads := make([]int, 3)
	for i := range v.Shards {
		loads[v.Shards[i].Member()[0]-'a'] += weights[i]
	}
	return slices.Max(loads), moves
}

func TestBalanceByPartitions(t *testing.T) {
	effort.Long(t)
	const topics = 100
	for _, c := range []struct {
		partitions, moves int
		ratio             float64
	}{{48, 2 * topics, 1.12}, {2000, 0, 1.05}} {
		rng, sum, allMoves := rand.New(rand.NewPCG(1, 2)), 0, 0
		for range topics {
			weights := make(Weights, 6)
			for range c.partitions {
				weights[rng.IntN(len(weights))]++
			}
			highest, moves := rebalance(weights, weights.Digest())
			if moves > 4 {
				t.Errorf("%v took %d moves", weights, moves)
			}
			sum, allMoves = sum+highest, allMoves+moves
		}
		ratio := float64(3*sum) / float64(topics*c.partitions)
		t.Logf("%d partitions: the busiest member has %.2f times the mean, after %d moves in %d deployments", c.partitions, ratio, allMoves, topics)
		if ratio > c.ratio || allMoves > c.moves {
			t.Errorf("want at most %.2f and %d", c.ratio, c.moves)
		}
	}
	if _, moves := rebalance(Weights{20, 20, 1, 1, 1, 1}, ""); moves != 0 {
		t.Errorf("%d moves beside a member that knows no weights", moves)
	}
}
