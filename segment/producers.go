package segment

import (
	"cmp"
	"slices"

	"github.com/strandline/strandline/internal/streams/namespace"
)

// Producers is what a chain remembers of its idempotent producers: the last
// append of each, in the order of use, MaxProducers at most. It is the same
// wherever it is followed: at the log, in recovery, over a slot. The zero value
// is empty. It may be used by one goroutine at a time.
type Producers struct {
	byID map[string]*producerEntry
	used useList // of all producers
	// namespaces has the same for each namespace with a producer.
	namespaces map[string]*useList
	uses       uint64
	evicted    *producerEntry // reused for the next new producer

	// digests has those of AddDigests, by the append's first row. ApplyDigested keeps its own in the entries.
	digests  map[Seq]RowsDigest
	digested int // entries with their own
	idBytes  int

	limit   int // 0 for MaxProducers
	onEvict func(Producer, RowsDigest)
}

type producerEntry struct {
	Producer
	digest    RowsDigest // First is 0 if it has none
	lastUse   uint64
	namespace *useList
	links     [2]struct{ prev, next *producerEntry } // at inAll and inNamespace
}

// An entry is in two lists.
const (
	inAll = iota
	inNamespace
)

// useList orders entries, least recently used first. The links are in the entries, because every
// append with a new idempotency key adds one entry and evicts another.
type useList struct {
	front, back *producerEntry
	len         int
	link        int // inAll or inNamespace
}

func (l *useList) pushBack(e *producerEntry) {
	e.links[l.link].prev, e.links[l.link].next = l.back, nil
	if l.back == nil {
		l.front = e
	} else {
		l.back.links[l.link].next = e
	}
	l.back = e
	l.len++
}

func (l *useList) remove(e *producerEntry) {
	prev, next := e.links[l.link].prev, e.links[l.link].next
	if prev == nil {
		l.front = next
	} else {
		prev.links[l.link].next = next
	}
	if next == nil {
		l.back = prev
	} else {
		next.links[l.link].prev = prev
	}
	l.len--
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

// EvictTo passes the entries that exceed limit, which is at most MaxProducers, to a function.
// The digest is zero for an append without one.
func (s *Producers) EvictTo(limit int, evicted func(Producer, RowsDigest)) {
	s.limit, s.onEvict = min(max(limit, 1), MaxProducers), evicted
	for s.used.len > s.limit {
		s.evict()
	}
}

func (s *Producers) capacity() int { return cmp.Or(s.limit, MaxProducers) }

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
	if e := s.byID[namespace.Entry(p.ID)]; e != nil && e.First == p.First {
		return s.digestOf(e)
	}
	d, ok := s.digests[p.First]
	return d, ok
}

func (s *Producers) digestOf(e *producerEntry) (RowsDigest, bool) {
	if e.digest.First != 0 {
		return e.digest, true
	}
	d, ok := s.digests[e.First]
	return d, ok
}

func (s *Producers) dropDigest(e *producerEntry) {
	if e.digest.First != 0 {
		e.digest = RowsDigest{}
		s.digested--
	}
	delete(s.digests, e.First)
}

func (s *Producers) digestCount() int { return len(s.digests) + s.digested }

// Digests returns the recorded digests in the order of List.
func (s *Producers) Digests() (out []RowsDigest) {
	out = slices.Grow(out, s.digestCount())
	for e := s.used.front; e != nil && len(out) < s.digestCount(); e = e.links[inAll].next {
		if d, ok := s.digestOf(e); ok {
			out = append(out, d)
		}
	}
	return out
}

// Size estimates the bytes that the table takes in a SegmentStart.
func (s *Producers) Size() int {
	const numberBytes, digestBytes = 12, 20
	return s.idBytes + s.Len()*numberBytes + s.digestCount()*digestBytes
}

// Len is how many are remembered.
func (s *Producers) Len() int { return s.used.len }

// List is all of them, least recently used first: what a SegmentStart carries.
func (s *Producers) List() []Producer {
	if s.used.len == 0 {
		return nil
	}
	out := make([]Producer, 0, s.used.len)
	for e := s.used.front; e != nil; e = e.links[inAll].next {
		out = append(out, e.Producer)
	}
	return out
}

// ApplyProducer is what a batch frame of an idempotent producer does to what a
// chain remembers: it is the producer's last append, and the producer the most
// recently used one. Beyond MaxProducers the least recently used is forgotten,
// but the producers of limited tokens keep a share for each set of stream prefixes.
// The batches of a request to many streams count as one producer.
func ApplyProducer(s *Producers, p Producer) { ApplyDigested(s, p, RowsDigest{}) }

// ApplyDigested is ApplyProducer for an append with a digest, unless that is zero. It costs less than AddDigests.
func ApplyDigested(s *Producers, p Producer, d RowsDigest) {
	p.ID = namespace.Entry(p.ID)
	s.uses++
	e, ok := s.byID[p.ID]
	if ok {
		if e.First != p.First || d.First != 0 {
			s.dropDigest(e)
		}
		s.used.remove(e)
		e.namespace.remove(e)
	} else {
		e = s.add(p.ID)
	}
	e.Producer, e.lastUse = p, s.uses
	if d.First != 0 {
		e.digest = d
		s.digested++
	}
	s.used.pushBack(e)
	e.namespace.pushBack(e)
	if s.used.len > s.capacity() {
		s.evict()
	}
}

// add returns the entry for a new producer, which is not in any list yet.
func (s *Producers) add(id string) *producerEntry {
	if s.byID == nil {
		s.byID, s.namespaces = map[string]*producerEntry{}, map[string]*useList{}
	}
	e := s.evicted
	if s.evicted = nil; e == nil {
		e = new(producerEntry)
	}
	own, _ := namespace.Split(id)
	if e.namespace = s.namespaces[own]; e.namespace == nil {
		e.namespace = &useList{link: inNamespace}
		s.namespaces[own] = e.namespace
	}
	s.byID[id] = e
	s.idBytes += len(id)
	return e
}

// evict forgets the least recently used producer among the namespaces that exceed their share.
// Half of the table is shared out equally, so one team cannot displace another's newest producers,
// and a busy team can still use the other half.
func (s *Producers) evict() {
	share := s.capacity() / 2 / len(s.namespaces)
	var oldest *producerEntry
	for _, l := range s.namespaces {
		if e := l.front; l.len > share && (oldest == nil || e.lastUse < oldest.lastUse) {
			oldest = e
		}
	}
	if oldest.namespace.remove(oldest); oldest.namespace.len == 0 {
		own, _ := namespace.Split(oldest.ID)
		delete(s.namespaces, own)
	}
	if s.onEvict != nil {
		d, _ := s.digestOf(oldest)
		s.onEvict(oldest.Producer, d)
	}
	s.used.remove(oldest)
	delete(s.byID, oldest.ID)
	s.dropDigest(oldest)
	s.idBytes -= len(oldest.ID)
	s.evicted = oldest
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
