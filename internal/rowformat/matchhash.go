package rowformat

import "math/bits"

const hashFactor = 0x9e3779b97f4a7c15

// bitFilter rules out most hashes that were not added. Each has four bits in one word, so that a
// test costs one cache miss at most, and a million hashes fit in 2 MiB.
type bitFilter struct {
	words []uint64
	shift int
}

func newBitFilter(hashes int) bitFilter {
	wordBits := max(bits.Len(uint(hashes))-2, 10)
	return bitFilter{words: make([]uint64, 1<<wordBits), shift: 64 - wordBits}
}

func (f bitFilter) bitsOf(hash uint64) (word *uint64, mask uint64) {
	hash *= hashFactor
	return &f.words[hash>>(f.shift&63)], 1<<(hash>>38&63) | 1<<(hash>>32&63) | 1<<(hash>>26&63) | 1<<(hash>>20&63)
}

func (f bitFilter) add(hash uint64) {
	word, mask := f.bitsOf(hash)
	*word |= mask
}

func (f bitFilter) mayHave(hash uint64) bool {
	word, mask := f.bitsOf(hash)
	return *word&mask == mask
}

// buckets divide entries by the high bits of their hashes, with about four entries in each.
type buckets struct {
	starts []int32 // and the end of the last bucket
	shift  int
}

// sortIntoBuckets is a counting sort. It keeps the order within each bucket.
func sortIntoBuckets[E any](entries []E, hashOf func(E) uint32) ([]E, buckets) {
	bucketBits := max(bits.Len(uint(len(entries)))-2, 0)
	b := buckets{starts: make([]int32, 1<<bucketBits+1), shift: 32 - bucketBits}
	for _, e := range entries {
		b.starts[hashOf(e)>>b.shift]++
	}
	for i := 1; i < len(b.starts); i++ {
		b.starts[i] += b.starts[i-1]
	}
	sorted := make([]E, len(entries))
	for i := len(entries) - 1; i >= 0; i-- {
		start := &b.starts[hashOf(entries[i])>>b.shift]
		*start--
		sorted[*start] = entries[i]
	}
	return sorted, b
}

// rangeOf returns the entries that can have a hash.
func (b buckets) rangeOf(hash uint32) (start, end int32) {
	i := hash >> b.shift
	return b.starts[i], b.starts[i+1]
}
