package producerwindow

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/strandline/strandline/segment"
)

// entry is an append in 48 bytes. It has no pointers, so the collector does not scan it.
type entry struct {
	// high and low are 96 bits of the name's SHA-256, so that no client can produce a collision with another's.
	high     uint64
	low      uint32
	rows     uint32 // with hasDigest
	sequence uint64
	first    segment.Seq
	sum      uint64
	assigned int64
}

const hasDigest = 1 << 31

// named returns an entry with only its key.
func named(producer string) entry {
	var name [segment.MaxProducerName]byte
	sum := sha256.Sum256(append(name[:0], producer...))
	return entry{high: binary.BigEndian.Uint64(sum[:]), low: binary.BigEndian.Uint32(sum[8:])}
}

func entryOf(a *Append) entry {
	e := named(a.ID)
	e.rows, e.sequence, e.first = uint32(a.Last-a.First+1), a.Sequence, a.First
	if a.HasDigest() {
		e.rows, e.sum, e.assigned = e.rows|hasDigest, a.Digest.Sum, a.Digest.Assigned
	}
	return e
}

func (e *entry) append(producer string) Append {
	last := e.first + segment.Seq(e.rows&^hasDigest) - 1
	a := Append{Producer: segment.Producer{ID: producer, Sequence: e.sequence, First: e.first, Last: last}}
	if e.rows&hasDigest != 0 {
		a.Digest = segment.RowsDigest{First: e.first, Sum: e.sum, Assigned: e.assigned}
	}
	return a
}

func (e *entry) before(other *entry) bool {
	if e.high != other.high {
		return e.high < other.high
	}
	return e.low < other.low
}

// bucketBits keeps an insertion into a full set to a move of a few KiB.
const bucketBits = 12

// smallSet is the most entries that share a single bucket. All buckets take 96 KiB, and a writer keeps
// sets for every chain that a recent reshard has closed.
const smallSet = 256

func (e *entry) bucket() int { return int(e.high >> (64 - bucketBits)) }

// set holds entries in sorted buckets. A map would take twice the memory, and would not give it back.
type set struct {
	buckets [][]entry // nil while it is empty
	len     int
}

// search returns a key's bucket, and its index there. The set has buckets.
func (s *set) search(key *entry) (bucket *[]entry, at int, found bool) {
	bucket, rest := &s.buckets[0], key.high
	if len(s.buckets) > 1 {
		bucket, rest = &s.buckets[key.bucket()], key.high<<bucketBits
	}
	b := *bucket
	// Keys are uniform, so the next bits give the index to within a few entries.
	at = int(rest >> 32 * uint64(len(b)) >> 32)
	for at > 0 && !b[at-1].before(key) {
		at--
	}
	for at < len(b) && b[at].before(key) {
		at++
	}
	return bucket, at, at < len(b) && !key.before(&b[at])
}

func (s *set) get(producer string) (Append, bool) {
	if s.len == 0 {
		return Append{}, false
	}
	key := named(producer)
	bucket, at, found := s.search(&key)
	if !found {
		return Append{}, false
	}
	return (*bucket)[at].append(producer), true
}

// put stores an entry, unless its producer has a later one.
func (s *set) put(e *entry) {
	if s.buckets == nil {
		s.buckets = make([][]entry, 1)
	}
	if len(s.buckets) == 1 && s.len >= smallSet {
		s.spread()
	}
	bucket, at, found := s.search(e)
	b := *bucket
	if found {
		if b[at].first < e.first {
			b[at] = *e
		}
		return
	}
	if len(b) == cap(b) { // append would double it
		b = append(slices.Grow([]entry(nil), len(b)+len(b)/8+2), b...)
	}
	*bucket = slices.Insert(b, at, *e)
	s.len++
}

// spread moves the entries of a small set to their own buckets.
func (s *set) spread() {
	all := s.buckets[0]
	s.buckets = make([][]entry, 1<<bucketBits)
	for i := range all {
		n := all[i].bucket()
		s.buckets[n] = append(s.buckets[n], all[i])
	}
}

// between returns the entries that belong in a range of buckets, also if the set is small.
func (s *set) between(from, to int) [][]entry {
	if len(s.buckets) != 1 {
		return s.buckets[min(from, len(s.buckets)):min(to, len(s.buckets))]
	}
	outside := func(e entry) bool { return e.bucket() < from || e.bucket() >= to }
	return [][]entry{slices.DeleteFunc(slices.Clone(s.buckets[0]), outside)}
}

func (s *set) remove(producer string) {
	if s.len == 0 {
		return
	}
	key := named(producer)
	if bucket, at, found := s.search(&key); found {
		*bucket = slices.Delete(*bucket, at, at+1)
		s.len--
	}
}

// drop removes the matching entries, and frees the memory that is mostly unused.
func (s *set) drop(match func(entry) bool) {
	for i, b := range s.buckets {
		kept := slices.DeleteFunc(b, match)
		if len(kept) < cap(kept)/2 {
			kept = append([]entry(nil), kept...)
		}
		s.buckets[i], s.len = kept, s.len-len(b)+len(kept)
	}
	if s.len == 0 {
		s.buckets = nil
	}
}

// all yields the entries in the order of their keys.
func (s *set) all() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, b := range s.buckets {
			for i := range b {
				if !yield(&b[i]) {
					return
				}
			}
		}
	}
}
