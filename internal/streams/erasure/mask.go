package erasure

import (
	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/segment"
)

// Tag is the hash of a stream's name, which is not stored. Its top 12 bits start the keys of the stream's objects.
type Tag uint64

// TagOf returns the tag of a stream.
func TagOf(stream string) Tag { return Tag(xxhash.Sum64String(stream)) }

// Mask is the erased rows of one chain. It is immutable, and nil is empty.
type Mask struct {
	streams map[Tag]Seqs
	last    segment.Seq
}

// MaskOf returns the mask of a chain's entries, or nil if there are none.
func MaskOf(entries []Entry) *Mask {
	if len(entries) == 0 {
		return nil
	}
	parts := map[Tag][]Seqs{}
	for i := range entries {
		e := &entries[i]
		parts[e.Stream] = append(parts[e.Stream], e.Seqs)
	}
	m := &Mask{streams: make(map[Tag]Seqs, len(parts))}
	for tag, sets := range parts {
		all := unionOf(sets)
		m.streams[tag] = all
		m.last = max(m.last, all.Last())
	}
	return m
}

// unionOf merges halves, so that a stream with many erasures does not take quadratic time.
func unionOf(sets []Seqs) Seqs {
	if len(sets) == 1 {
		return sets[0]
	}
	half := len(sets) / 2
	return unionOf(sets[:half]).Union(unionOf(sets[half:]))
}

// Of returns the erased rows of a stream.
func (m *Mask) Of(stream string) Seqs {
	if m == nil {
		return Seqs{}
	}
	return m.streams[TagOf(stream)]
}

// OfTag is Of for a caller that has only the tag.
func (m *Mask) OfTag(tag Tag) Seqs {
	if m == nil {
		return Seqs{}
	}
	return m.streams[tag]
}

// Has reports whether a row is erased.
func (m *Mask) Has(stream string, seq segment.Seq) bool {
	return seq <= m.Last() && m.Of(stream).Has(seq)
}

// Last returns the highest erased seq of any stream, or 0.
func (m *Mask) Last() segment.Seq {
	if m == nil {
		return 0
	}
	return m.last
}
