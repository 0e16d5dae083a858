package assign

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/segment"
)

// Shards are exchanged for their partitions only after exchangeAfter without a change of owners or
// topics. The busiest member must lose at least minGain partitions, and minGainPercent of the mean.
const (
	exchangeAfter  = time.Minute
	minGain        = 2
	minGainPercent = 10
)

// Weights holds the number of Kafka partitions in each shard.
type Weights []int

// Digest returns the value for Member.Weights.
func (w Weights) Digest() string {
	if len(w) == 0 {
		return ""
	}
	return fmt.Sprintf("%x", xxhash.Sum64String(fmt.Sprint([]int(w))))
}

func (w Weights) of(shards ...segment.Shard) (sum int) {
	for _, n := range shards {
		if int(n) < len(w) {
			sum += w[n]
		}
	}
	return sum
}

// layout changes with every move of a shard and every change of the weights.
type layout struct {
	terms   segment.Term
	weights string
}

func (p *Planner) noteLayout(v *View) {
	now := layout{weights: v.Weights.Digest()}
	for i := range v.Shards {
		now.terms += v.Shards[i].Row.Term
	}
	if now != p.layout {
		p.layout, p.layoutSince = now, p.clock
	}
}

// agreedWeights returns nil unless all responsive members plan with the same weights. Otherwise one
// would undo the moves of another.
func (g *planning) agreedWeights() Weights {
	disagrees := func(m Member) bool { return g.responsive(m.ID) && m.Weights != g.layout.weights }
	if slices.ContainsFunc(g.view.Members, disagrees) {
		return nil
	}
	return g.view.Weights
}

func (g *planning) load(id string) int { return g.weights.of(g.owned[id]...) }

func (g *planning) highestLoad() (highest int) {
	for id := range g.owned {
		highest = max(highest, g.load(id))
	}
	return highest
}

// move plans the handover of the shard that leaves two members' loads closest. Of equal ones it takes the last.
func (g *planning) move(from string, to Member) {
	giver, taker := g.load(from), g.load(to.ID)
	higherAfter := func(n segment.Shard) int { return max(giver-g.weights.of(n), taker+g.weights.of(n)) }
	best := g.owned[from][0]
	for _, n := range g.owned[from] {
		if higherAfter(n) <= higherAfter(best) {
			best = n
		}
	}
	g.moveShard(best, from, to)
}

// moveShard replaces the two lists instead of changing them, so that a trial can share them.
func (g *planning) moveShard(n segment.Shard, from string, to Member) {
	g.owned[from] = slices.DeleteFunc(slices.Clone(g.owned[from]), func(x segment.Shard) bool { return x == n })
	g.owned[to.ID] = append(slices.Clip(g.owned[to.ID]), n)
	if from == g.self.ID {
		g.Give = append(g.Give, Move{Shard: n, To: to})
	}
}

// balance evens out the numbers of shards, and once those are even, the numbers of partitions.
func (g *planning) balance() {
	if slices.ContainsFunc(g.view.Members, func(m Member) bool { return m.Draining && len(g.owned[m.ID]) > 0 }) {
		return
	}
	if g.balanceCounts() > 0 || g.Waiting > 0 || g.Offered {
		return
	}
	if g.clock-g.layoutSince >= exchangeAfter {
		g.exchange()
	}
}

func (g *planning) receivesForBalance(m Member) bool {
	// With a slow dependency, opening a shard pauses its clients for longer than balance is worth.
	// Slow uploads alone do not count, because a member needs shards to measure them again.
	slowReads := m.Latency.BucketSlow() && m.BucketRead >= latency.SlowBucket
	return g.dependable(m) && !m.Latency.CatalogSlow() && !slowReads
}

func (g *planning) dependable(m Member) bool {
	return m.Stable && g.reachedByAll(m) && !g.keepsFailing(m)
}

// balanceCounts plans the moves of all members, so that two of them do not fill the same gap.
func (g *planning) balanceCounts() (moves int) {
	for ; ; moves++ {
		to, ok := g.leastLoaded(g.receivesForBalance)
		if !ok {
			return moves
		}
		from := slices.MaxFunc(g.view.Members, func(a, b Member) int { return len(g.owned[a.ID]) - len(g.owned[b.ID]) })
		if len(g.owned[from.ID])-len(g.owned[to.ID]) <= 1 {
			return moves
		}
		g.move(from.ID, to)
	}
}

// exchange lets the busiest member give a shard away. If that leaves the numbers of shards uneven,
// the receiver's balanceCounts returns a lighter one, so no record of the exchange is needed.
func (g *planning) exchange() {
	highest, total := g.highestLoad(), 0
	for id := range g.owned {
		total += g.load(id)
	}
	mean := total / max(g.Members, 1)
	limit := highest - max(minGain, mean*minGainPercent/100)
	if g.load(g.self.ID) < highest || limit < mean {
		return
	}
	for _, to := range g.takers {
		if to.ID == g.self.ID || !g.receivesForBalance(to) {
			continue
		}
		for _, n := range g.owned[g.self.ID] {
			trial := *g
			trial.owned, trial.Give = maps.Clone(g.owned), nil
			trial.moveShard(n, g.self.ID, to)
			trial.balanceCounts()
			if after := trial.highestLoad(); after <= limit {
				g.Give, limit = []Move{{Shard: n, To: to}}, after-1
			}
		}
	}
}
