package selection

import (
	"math"

	"github.com/strandline/strandline/segment"
)

const wordBits = 64

// SeqSet is a set of seqs. It takes one bit for every seq between the last DropBefore and its highest member.
type SeqSet struct {
	base  segment.Seq // of the first bit; a multiple of wordBits
	words []uint64
}

// Has reports whether a seq is in the set.
func (s *SeqSet) Has(seq segment.Seq) bool {
	i := uint64(seq-s.base) / wordBits
	return i < uint64(len(s.words)) && s.words[i]>>(seq%wordBits)&1 != 0
}

// Add adds the seqs from first to last, and reports whether all were new. They must not precede the last DropBefore.
func (s *SeqSet) Add(first, last segment.Seq) bool {
	for uint64(len(s.words)) <= uint64(last-s.base)/wordBits {
		s.words = append(s.words, 0)
	}
	var repeated uint64
	for seq := first; seq <= last; seq = nextWord(seq) {
		word, mask := &s.words[(seq-s.base)/wordBits], maskOf(seq, last)
		repeated |= *word & mask
		*word |= mask
	}
	return repeated == 0
}

// AddOne is Add for one seq.
func (s *SeqSet) AddOne(seq segment.Seq) {
	i := uint64(seq-s.base) / wordBits
	for uint64(len(s.words)) <= i {
		s.words = append(s.words, 0)
	}
	s.words[i] |= 1 << (seq % wordBits)
}

// HasAll reports whether every seq from first to last is in the set.
func (s *SeqSet) HasAll(first, last segment.Seq) bool {
	for seq := first; seq <= last; seq = nextWord(seq) {
		if !s.Has(seq) || maskOf(seq, last)&^s.words[(seq-s.base)/wordBits] != 0 {
			return false
		}
	}
	return true
}

// DropBefore frees the memory of earlier seqs. The caller must not ask about them again.
func (s *SeqSet) DropBefore(seq segment.Seq) {
	if seq <= s.base {
		return
	}
	words := (seq - s.base) / wordBits
	s.words = s.words[min(uint64(words), uint64(len(s.words))):]
	s.base += words * wordBits
}

func nextWord(seq segment.Seq) segment.Seq { return seq - seq%wordBits + wordBits }

// maskOf returns the bits from first to last that are in the word of first.
func maskOf(first, last segment.Seq) uint64 {
	count := min(last-first+1, wordBits)
	return math.MaxUint64 >> (wordBits - count) << (first % wordBits)
}
