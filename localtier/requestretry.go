package localtier

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// requestPart is one stream's append in a request that may be a retry.
type requestPart struct {
	stream   string
	producer Producer
	rows     int

	// batch is the stream's batch of this request, if the chain that was searched last has one.
	batch segment.Producer
	// stored or err is set once the append is known not to be new.
	stored Result
	err    error
	// unverifiable is the error of a search whose rows are deleted. A later epoch may yet have the batch.
	unverifiable error
}

func partOf(q *request) *requestPart {
	return &requestPart{stream: q.stream, producer: q.Producer, rows: len(q.rows)}
}

func (p *requestPart) decided() bool { return p.stored.Last != 0 || p.err != nil }

// decide compares the part with its batch in a chain, if it has one.
func (p *requestPart) decide(chain segment.Chain, term segment.Term) {
	b := p.batch
	switch {
	case b.First == 0:
	case b.Sequence == p.producer.Sequence && b.Last-b.First+1 == segment.Seq(p.rows):
		p.stored = Result{Epoch: chain.Epoch, Shard: chain.Shard, Term: term, First: b.First, Last: b.Last}
	default:
		p.err = &SequenceError{Chain: chain, Producer: p.producer.ID, Sequence: b.Sequence, Expect: b.Sequence + 1, Others: true}
	}
}

// findParts decides the parts that a request's entries cover, once those are as durable as ack asks.
// The other parts are new while the returned state is unchanged.
func (r requestFinder) findParts(ctx context.Context, name string, ack Ack, parts []*requestPart) (*requestState, error) {
	entry, end, err := r.durableEntry(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, earlier := range r.earlierEntries(name, parts) {
		r.findInChain(ctx, earlier.chain.Chain, earlier.chain.Term, &earlier.entry, earlier.parts)
	}
	if entry.First != 0 {
		r.findInChain(ctx, r.s.chain, r.s.term, &entry, parts)
	}
	for _, p := range parts {
		if !p.decided() {
			p.err = p.unverifiable
		}
	}
	state := &requestState{entry: entry}
	storedHere := func(p *requestPart) bool { return p.stored.Epoch == r.s.chain.Epoch }
	if !slices.ContainsFunc(parts, storedHere) {
		return state, nil
	}
	if ack != AckLocal && end.Segment == 0 {
		end.Segment = r.s.segmentOf(entry.Producer)
	}
	return state, r.s.acknowledge(ctx, end, entry.Last, ack)
}

func (r requestFinder) findInChain(ctx context.Context, chain segment.Chain, term segment.Term, entry *requestEntry, parts []*requestPart) {
	parts = slices.DeleteFunc(slices.Clone(parts), (*requestPart).decided)
	if !entry.place(parts) {
		r.searchParts(ctx, chain, entry, parts)
	}
	for _, p := range parts {
		p.decide(chain, term)
	}
}

// earlierEntry is a request's entry in a closed chain, with the parts whose streams were in that chain.
type earlierEntry struct {
	chain *producerwindow.Ancestor
	entry requestEntry
	parts []*requestPart
}

// earlierEntries returns the oldest epoch first, because a retry stores only what earlier attempts have left.
func (r requestFinder) earlierEntries(name string, parts []*requestPart) (entries []*earlierEntry) {
	byChain := map[segment.Chain]*earlierEntry{}
	for _, p := range parts {
		for _, found := range r.s.producers.AllAncestorsOf(p.stream, name) {
			e := byChain[found.Ancestor.Chain]
			if e == nil {
				e = &earlierEntry{chain: found.Ancestor, entry: requestEntry{found.Last}}
				byChain[found.Ancestor.Chain], entries = e, append(entries, e)
			}
			e.parts = append(e.parts, p)
		}
	}
	slices.SortStableFunc(entries, func(a, b *earlierEntry) int { return int(a.chain.Chain.Epoch) - int(b.chain.Chain.Epoch) })
	return entries
}

// retryInRequest returns the original result if q is a batch of its request. The zero Result leaves q
// to its own producer.
func (r requestFinder) retryInRequest(ctx context.Context, q *request) (Result, error) {
	q.inRequest = nil
	if q.Request == "" {
		return Result{}, nil
	}
	if _, known, _ := r.s.carried.producer(q.Producer.ID); known {
		return Result{}, nil
	}
	part := partOf(q)
	state, err := r.findParts(ctx, q.requestName(), q.Ack, []*requestPart{part})
	if err != nil {
		return Result{}, err
	}
	if part.err != nil {
		return Result{}, part.err
	}
	if part.decided() {
		return r.s.repeated(q, part.stored), nil
	}
	q.inRequest = state
	return Result{}, nil
}

// answerRetries removes the members that their request has stored or cannot store, and prepares the others.
func (w *sharedWrite) answerRetries(ctx context.Context) {
	if w.request == "" || len(w.members) == 0 {
		return
	}
	s, parts := w.s, make([]*requestPart, len(w.members))
	for i := range w.members {
		parts[i] = partOf(&w.members[i].request)
	}
	state, err := requestFinder{s}.findParts(ctx, w.request, w.ack, parts)
	if err != nil {
		w.failAll(err)
		return
	}
	w.removeDecided(ctx, parts)
	if len(w.members) == 0 {
		return
	}
	// A single append takes one entry either way, and its own answers any retry without a search.
	state.joins = len(w.members) > 1 && s.producers.SharesEntries()
	first := &w.members[0]
	entry := first.Producer.ID
	if state.joins {
		entry = w.request
	}
	if err := s.admitEntry(first.stream, entry); err != nil {
		w.failAll(err)
		return
	}
	for i := range w.members {
		w.members[i].inRequest = state
	}
}

func (w *sharedWrite) removeDecided(ctx context.Context, parts []*requestPart) {
	var notOwner error // see confirmRefusal
	if i := slices.IndexFunc(parts, func(p *requestPart) bool { return errors.Is(p.err, ErrSequence) }); i >= 0 {
		notOwner = w.s.confirmOwner(ctx, parts[i].stream)
	}
	all := w.members
	w.members = all[:0]
	for i, p := range parts {
		m := &all[i]
		if !p.decided() {
			w.members = append(w.members, *m)
			continue
		}
		m.unstamp()
		w.bytes -= m.size
		switch {
		case p.err == nil:
			m.of.Result, w.repeats = w.s.repeated(&m.request, p.stored), append(w.repeats, m.of)
		case notOwner != nil:
			m.of.Err = forStream(notOwner, m.stream)
		default:
			m.of.Err = p.err
		}
	}
	clear(all[len(w.members):])
}

func (w *sharedWrite) failAll(err error) {
	for i := range w.members {
		m := &w.members[i]
		m.unstamp()
		m.of.Err = forStream(err, m.stream)
	}
	clear(w.members)
	w.members = w.members[:0]
}
