package erasure

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"sort"

	"github.com/strandline/strandline/segment"
)

const (
	// maxSeq is the highest seq that a catalog can store.
	maxSeq = segment.Seq(math.MaxInt64)
	// runsPerMark bounds how many runs a lookup decodes.
	runsPerMark = 16
)

var errEncoding = errors.New("invalid encoding of erased rows")

// Seqs is an immutable set of seqs. The zero value is empty.
//
// It stays encoded, as runs of consecutive seqs. A run is a uvarint of twice the distance from the
// previous run's end to its first seq. If it has several seqs, the low bit is set, and a uvarint of
// the distance to its last seq follows.
type Seqs struct {
	data  []byte
	marks []mark // at every runsPerMark-th run
	last  segment.Seq
	count uint64
}

// mark is a place at which decoding can start.
type mark struct {
	offset int
	after  segment.Seq // the end of the previous run
}

// readRun decodes the run at m and advances m. It fails at the end of data, and for an invalid run.
func (m *mark) readRun(data []byte) (first, last segment.Seq, ok bool) {
	head, n := binary.Uvarint(data[m.offset:])
	if n <= 0 {
		return 0, 0, false
	}
	m.offset += n
	first = m.after + segment.Seq(head>>1)
	last = first
	if head&1 != 0 {
		more, n := binary.Uvarint(data[m.offset:])
		if n <= 0 {
			return 0, 0, false
		}
		m.offset += n
		last += segment.Seq(more)
	}
	ok = m.after < first && first <= last && last <= maxSeq
	m.after = last
	return first, last, ok
}

// Runs yields the first and last seq of each run of consecutive seqs, in order.
func (s Seqs) Runs() iter.Seq2[segment.Seq, segment.Seq] {
	return func(yield func(first, last segment.Seq) bool) {
		var m mark
		for {
			first, last, ok := m.readRun(s.data)
			if !ok || !yield(first, last) {
				return
			}
		}
	}
}

// Next returns the first run that ends at or after from, without its seqs below from.
func (s Seqs) Next(from segment.Seq) (first, last segment.Seq, ok bool) {
	if s.count == 0 || from > s.last {
		return 0, 0, false
	}
	var m mark
	if i := sort.Search(len(s.marks), func(i int) bool { return s.marks[i].after >= from }); i > 0 {
		m = s.marks[i-1]
	}
	for {
		first, last, ok = m.readRun(s.data)
		if !ok || last >= from {
			return max(first, from), last, ok
		}
	}
}

// Has reports whether the set has a seq.
func (s Seqs) Has(seq segment.Seq) bool { return s.Overlaps(seq, seq) }

// Overlaps reports whether the set has any seq from first to last.
func (s Seqs) Overlaps(first, last segment.Seq) bool {
	next, _, ok := s.Next(first)
	return ok && next <= last
}

// CountIn returns how many seqs from first to last the set has.
func (s Seqs) CountIn(first, last segment.Seq) (n uint64) {
	for {
		from, to, ok := s.Next(first)
		if !ok || from > last {
			return n
		}
		n += uint64(min(to, last)-max(from, first)) + 1
		if to >= last {
			return n
		}
		first = to + 1
	}
}

// Last returns the highest seq, or 0.
func (s Seqs) Last() segment.Seq { return s.last }

// Count returns the number of seqs.
func (s Seqs) Count() uint64 { return s.count }

// Size returns the encoded size in bytes.
func (s Seqs) Size() int { return len(s.data) }

// Union returns the seqs that either set has.
func (s Seqs) Union(other Seqs) Seqs {
	if s.count == 0 {
		return other
	}
	if other.count == 0 {
		return s
	}
	var b SeqsBuilder
	var m mark
	from, to, more := m.readRun(other.data)
	for first, last := range s.Runs() {
		for ; more && from < first; from, to, more = m.readRun(other.data) {
			b.AddRun(from, to)
		}
		b.AddRun(first, last)
	}
	for ; more; from, to, more = m.readRun(other.data) {
		b.AddRun(from, to)
	}
	return b.Seqs()
}

// Without returns the seqs that other lacks.
func (s Seqs) Without(other Seqs) Seqs {
	if other.count == 0 {
		return s
	}
	var b SeqsBuilder
	for first, last := range s.Runs() {
		for first <= last {
			from, to, ok := other.Next(first)
			if !ok || from > last {
				b.AddRun(first, last)
				break
			}
			b.AddRun(first, from-1)
			first = to + 1
		}
	}
	return b.Seqs()
}

// MarshalText returns the encoding in base64.
func (s Seqs) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, s.data), nil
}

// UnmarshalText reverses MarshalText.
func (s *Seqs) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return errEncoding
	}
	*s, err = decodeSeqs(data)
	return err
}

// decodeSeqs accepts only the encoding that a SeqsBuilder produces.
func decodeSeqs(data []byte) (Seqs, error) {
	b := SeqsBuilder{done: Seqs{data: make([]byte, 0, len(data))}}
	for first, last := range (Seqs{data: data}).Runs() {
		b.AddRun(first, last)
	}
	s := b.Seqs()
	if !bytes.Equal(s.data, data) {
		return Seqs{}, errEncoding
	}
	return s, nil
}

// SeqsBuilder collects seqs in ascending order. The zero value is empty.
type SeqsBuilder struct {
	done        Seqs
	runs        int
	first, last segment.Seq // the run that can still grow; zero if there is none
}

// Add adds a seq. It ignores one that is not above all earlier ones.
func (b *SeqsBuilder) Add(seq segment.Seq) { b.AddRun(seq, seq) }

// AddRun is Add for each seq from first to last.
func (b *SeqsBuilder) AddRun(first, last segment.Seq) {
	first, last = max(first, b.last+1), min(last, maxSeq)
	if first > last {
		return
	}
	if b.last == 0 || first > b.last+1 {
		b.closeRun()
		b.first = first
	}
	b.last = last
}

// Size returns the encoded size so far in bytes, without the last run.
func (b *SeqsBuilder) Size() int { return len(b.done.data) }

func (b *SeqsBuilder) closeRun() {
	if b.last == 0 {
		return
	}
	s := &b.done
	if b.runs > 0 && b.runs%runsPerMark == 0 {
		s.marks = append(s.marks, mark{len(s.data), s.last})
	}
	head := uint64(b.first-s.last) << 1
	if b.first == b.last {
		s.data = binary.AppendUvarint(s.data, head)
	} else {
		s.data = binary.AppendUvarint(binary.AppendUvarint(s.data, head|1), uint64(b.last-b.first))
	}
	b.runs++
	s.last = b.last
	s.count += uint64(b.last-b.first) + 1
}

// Seqs returns the seqs so far. The builder remains usable.
func (b *SeqsBuilder) Seqs() Seqs {
	if b.last == 0 {
		return Seqs{}
	}
	// Without spare capacity, the copy's last run is not written to the builder's memory.
	closed := *b
	s := &closed.done
	s.data, s.marks = s.data[:len(s.data):len(s.data)], s.marks[:len(s.marks):len(s.marks)]
	closed.closeRun()
	return closed.done
}
