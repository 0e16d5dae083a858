package selection

import (
	"math/rand/v2"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestSeqSetAgreesWithAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var set SeqSet
	model, start := map[segment.Seq]bool{}, segment.Seq(1<<40)
	for range 5000 {
		start += segment.Seq(rng.IntN(1 << rng.IntN(10)))
		set.DropBefore(start)
		first := start + segment.Seq(rng.IntN(300))
		last := first + segment.Seq(rng.IntN(1<<rng.IntN(9)))
		all, none := true, true
		for seq := first; seq <= last; seq++ {
			if set.Has(seq) != model[seq] {
				t.Fatalf("Has(%d) = %t", seq, !model[seq])
			}
			all, none = all && model[seq], none && !model[seq]
			model[seq] = true
		}
		if set.HasAll(first, last) != all || set.Add(first, last) != none {
			t.Fatalf("%d to %d: want HasAll %t and Add %t", first, last, all, none)
		}
		one := start + segment.Seq(rng.IntN(1000))
		set.AddOne(one)
		model[one] = true
	}
}
