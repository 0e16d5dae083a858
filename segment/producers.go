package segment

import (
	"container/list"
	"slices"
)

// Producers is what a chain remembers of its idempotent producers: the last
// append of each, in the order of use, MaxProducers at most. It is the same
// wherever it is followed: at the log, in recovery, over a slot. The zero value
// is empty. It may be used by one goroutine at a time.
type Producers struct {
	byID map[string]*list.Element // of *Producer
	used list.List                // least recently used first

	digests map[Seq]RowsDigest // by the append's first row
	idBytes int
}

// NewProducers takes over what a SegmentStart or index.json carries, least
// recently used first.
func NewProducers(ps []Producer) *Producers {
	s := &Producers{}
	for _, p := range ps {
		ApplyProducer(s, p)
	}
	return s
}

// Get is a producer's last append; it does not count as use.
func (s *Producers) Get(id string) (Producer, bool) {
	e, ok := s.byID[id]
	if !ok {
		return Producer{}, false
	}
	return *e.Value.(*Producer), true
}

// AddDigests records digests of appends. Each is dropped with its producer's entry.
func (s *Producers) AddDigests(digests ...RowsDigest) {
	for _, d := range digests {
		if s.digests == nil {
			s.digests = make(map[Seq]RowsDigest, len(digests))
		}
		s.digests[d.First] = d
	}
}

// Digest returns the digest of p's append, if one is recorded.
func (s *Producers) Digest(p Producer) (RowsDigest, bool) {
	d, ok := s.digests[p.First]
	return d, ok
}

// Digests returns the recorded digests in the order of List.
func (s *Producers) Digests() (out []RowsDigest) {
	out = slices.Grow(out, len(s.digests))
	for e := s.used.Front(); e != nil && len(out) < len(s.digests); e = e.Next() {
		if d, ok := s.Digest(*e.Value.(*Producer)); ok {
			out = append(out, d)
		}
	}
	return out
}

// Size estimates the bytes that the table takes in a SegmentStart.
func (s *Producers) Size() int {
	const numberBytes, digestBytes = 12, 20
	return s.idBytes + s.Len()*numberBytes + len(s.digests)*digestBytes
}

// Len is how many are remembered.
func (s *Producers) Len() int { return s.used.Len() }

// List is all of them, least recently used first: what a SegmentStart carries.
func (s *Producers) List() []Producer {
	if s.used.Len() == 0 {
		return nil
	}
	out := make([]Producer, 0, s.used.Len())
	for e := s.used.Front(); e != nil; e = e.Next() {
		out = append(out, *e.Value.(*Producer))
	}
	return out
}

// ApplyProducer is what a batch frame of an idempotent producer does to what a
// chain remembers: it is the producer's last append, and the producer the most
// recently used one. Beyond MaxProducers the least recently used is forgotten.
func ApplyProducer(s *Producers, p Producer) {
	if e, ok := s.byID[p.ID]; ok {
		if old := e.Value.(*Producer).First; old != p.First {
			delete(s.digests, old)
		}
		*e.Value.(*Producer) = p
		s.used.MoveToBack(e)
		return
	}
	if s.byID == nil {
		s.byID = make(map[string]*list.Element)
	}
	s.idBytes += len(p.ID)
	s.byID[p.ID] = s.used.PushBack(&p)
	if s.used.Len() > MaxProducers {
		oldest := s.used.Front()
		delete(s.byID, oldest.Value.(*Producer).ID)
		delete(s.digests, oldest.Value.(*Producer).First)
		s.idBytes -= len(oldest.Value.(*Producer).ID)
		s.used.Remove(oldest)
	}
}

// BatchProducer reads of a batch frame's payload who appended it, and as what:
// false if the append was not an idempotent producer's.
func BatchProducer(p []byte) (Producer, bool, error) {
	if len(p) > 0 && p[0]&batchHasProducer == 0 {
		return Producer{}, false, nil
	}
	r := newReader(p, "batch")
	h := readBatchHead(&r)
	if r.err != nil {
		return Producer{}, false, r.err
	}
	return Producer{ID: string(h.producer), Sequence: h.sequence, First: h.first, Last: h.last()}, true, nil
}
