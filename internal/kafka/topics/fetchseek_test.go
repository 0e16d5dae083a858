package topics

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestASeekOnDiskReadsFewFrames(t *testing.T) {
	t.Parallel()
	const frames, rows, most = 1024, 10, 16
	rng := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		between func(i int) int // rows of other partitions before frame i
		mean    int             // bisecting takes 10 to 12 reads
	}{
		"alone":  {func(int) int { return 0 }, 3},
		"shared": {func(int) int { return rng.IntN(6 * rows) }, 5},
		"skewed": {func(i int) int { return i * i * i / 1000 }, 12},
	} {
		var log []frameSpan
		last := segment.Seq(0)
		for i := range frames {
			first := last + 1 + segment.Seq(c.between(i))
			last = first + rows - 1
			log = append(log, frameSpan{first, last, int64(rows + i*rows)})
		}
		total, end := 0, int64(rows+frames*rows)
		for offset := range end + 1 {
			reads := 0
			seq, found := searchFrames(1, last, offset, end, func(from, to segment.Seq) (frameSpan, bool, error) {
				reads++
				i, _ := slices.BinarySearchFunc(log, from, func(f frameSpan, from segment.Seq) int { return int(f.last) - int(from) })
				return log[i], log[i].first <= to, nil
			})
			want := offset >= rows && offset < end
			if total += reads; found != want || found && (seq != log[offset/rows-1].first+segment.Seq(offset%rows) || reads > most) {
				t.Fatalf("%s: offset %d is at seq %d (found: %t), after %d reads", name, offset, seq, found, reads)
			}
		}
		if mean := float64(total) / float64(end+1); mean > float64(c.mean) {
			t.Errorf("%s: %.1f reads on average, want at most %d", name, mean, c.mean)
		}
	}
}
