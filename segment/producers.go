package segment

import (
	"container/list"
	"slices"

	"github.com/strandline/strandline/internal/namespace"
)

// Producers is what a chain remembers of its idempotent producers: the last
// append of each, in the order of use, MaxProducers at most. It is the same
// wherever it is followed: at the log, in recovery, over a slot. The zero value
// is empty. It may be used by one goroutine at a time.
type Producers struct {
	byID map[string]*producerEntry
	used list.List // of *producerEntry, least recently used first
	// namespaces has the same for each namespace with a producer.
	namespaces map[string]*list.List
	uses       uint64

	digests map[Seq]RowsDigest // by the append's first row
	idBytes int
}

type producerEntry struct {
	Producer
	lastUse            uint64
	inAll, inNamespace *list.Element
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
	return e.Producer, true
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
		if d, ok := s.Digest(e.Value.(*producerEntry).Producer); ok {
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
		out = append(out, e.Value.(*producerEntry).Producer)
	}
	return out
}

// ApplyProducer is what a batch frame of an idempotent producer does to what a
// chain remembers: it is the producer's last append, and the producer the most
// recently used one. Beyond MaxProducers the least recently used is forgotten,
// but the producers of limited tokens keep a share for each set of stream prefixes.
func ApplyProducer(s *Producers, p Producer) {
	s.uses++
	own, _ := namespace.Split(p.ID)
	if e, ok := s.byID[p.ID]; ok {
		if e.First != p.First {
			delete(s.digests, e.First)
		}
		e.Producer, e.lastUse = p, s.uses
		s.used.MoveToBack(e.inAll)
		s.namespaces[own].MoveToBack(e.inNamespace)
		return
	}
	if s.byID == nil {
		s.byID, s.namespaces = map[string]*producerEntry{}, map[string]*list.List{}
	}
	if s.namespaces[own] == nil {
		s.namespaces[own] = list.New()
	}
	e := &producerEntry{Producer: p, lastUse: s.uses}
	e.inAll, e.inNamespace = s.used.PushBack(e), s.namespaces[own].PushBack(e)
	s.byID[p.ID] = e
	s.idBytes += len(p.ID)
	if s.used.Len() > MaxProducers {
		s.evict()
	}
}

// evict forgets the least recently used producer among the namespaces that exceed their share.
// Half of the table is shared out equally, so one team cannot displace another's newest producers,
// and a busy team can still use the other half.
func (s *Producers) evict() {
	share := MaxProducers / 2 / len(s.namespaces)
	var oldest *producerEntry
	for _, l := range s.namespaces {
		if e := l.Front().Value.(*producerEntry); l.Len() > share && (oldest == nil || e.lastUse < oldest.lastUse) {
			oldest = e
		}
	}
	own, _ := namespace.Split(oldest.ID)
	if s.namespaces[own].Remove(oldest.inNamespace); s.namespaces[own].Len() == 0 {
		delete(s.namespaces, own)
	}
	s.used.Remove(oldest.inAll)
	delete(s.byID, oldest.ID)
	delete(s.digests, oldest.First)
	s.idBytes -= len(oldest.ID)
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
