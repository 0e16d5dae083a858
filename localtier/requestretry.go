package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/localtier/internal/originals"
	"github.com/strandline/strandline/localtier/wal"
)

// ErrRetryUnverifiable means that the append's request is known, but the rows that would show whether
// it included this stream are deleted. Nothing was appended. It matches ErrSequence.
var ErrRetryUnverifiable = fmt.Errorf("%w: the stream's rows from the time of the earlier request are deleted", ErrSequence)

// requestState is what appends have found out about their Request, and is shared by those of one write.
type requestState struct {
	// entry is this chain's. The appends are new only while it is unchanged.
	entry originals.Entry
	// joins means that the appends extend the entry, instead of each taking its own.
	joins bool
}

func (q *request) joinsRequest() bool { return q.inRequest != nil && q.inRequest.joins }

func (q *request) asPart() *originals.Part {
	return &originals.Part{Stream: q.stream, Producer: q.Producer.ID, Sequence: q.Producer.Sequence, Rows: len(q.rows)}
}

// originalOf returns what findParts has found for a part. The zero Result means that the part is new.
func originalOf(p *originals.Part) (Result, error) {
	switch {
	case p.Found() && !p.Matches():
		return Result{}, outOfSequence(p.Chain, Producer{ID: p.Producer, Sequence: p.Batch.Sequence}, p.Batch.Sequence)
	case p.Err != nil:
		return Result{}, p.Err
	case p.Found():
		return Result{Epoch: p.Chain.Epoch, Shard: p.Chain.Shard, Term: p.Term, First: p.Batch.First, Last: p.Batch.Last}, nil
	case p.Unverifiable:
		return Result{}, ErrRetryUnverifiable
	}
	return Result{}, nil
}

// findInRequest returns the original result if q is a batch of its Request. The zero Result leaves q
// to its own producer.
func (r *retryChecker) findInRequest(ctx context.Context, q *request) (Result, error) {
	q.inRequest = nil
	if q.Request == "" || r.knows(q.Producer.ID) {
		return Result{}, nil
	}
	part := q.asPart()
	state, err := r.findParts(ctx, q.requestName(), q.Ack, []*originals.Part{part})
	if err != nil {
		return Result{}, err
	}
	q.inRequest = state
	return originalOf(part)
}

// findParts finds the parts that a request has stored, and waits until those are as durable as ack asks.
// The other parts are new while the returned state is unchanged.
func (r *retryChecker) findParts(ctx context.Context, name string, ack Ack, parts []*originals.Part) (*requestState, error) {
	entry, end, err := r.durableEntry(ctx, name)
	if err != nil {
		return nil, err
	}
	state := &requestState{entry: entry}
	r.originals.FindParts(ctx, &state.entry, parts)
	storedHere := func(p *originals.Part) bool { return p.Matches() && p.Chain == r.Chain }
	if !slices.ContainsFunc(parts, storedHere) {
		return state, nil
	}
	return state, r.durability.acknowledgeStored(ctx, end, entry.First, entry.Last, ack)
}

// durableEntry returns this chain's entry for a request, and the end of its last batch if that was still being written.
func (r *retryChecker) durableEntry(ctx context.Context, name string) (entry originals.Entry, _ wal.Offset, _ error) {
	for {
		last, known, pending := r.carried.producer(name)
		if !known {
			entry.ID = name
			return entry, wal.Offset{}, nil
		}
		end, err := r.awaitPending(ctx, pending)
		if errors.Is(err, errRecheck) {
			continue
		}
		if err != nil {
			return entry, end, err
		}
		if digest, _, current := r.carried.digest(last); current {
			entry.Producer, entry.Digest = last, digest
			return entry, end, nil
		}
	}
}

// requestUnchanged reports whether no batch has joined a request since it was searched. The append lock is held.
func (r *retryChecker) requestUnchanged(state *requestState) bool {
	if state == nil {
		return true
	}
	last, _, _ := r.carried.producer(state.entry.ID)
	return last.First == state.entry.First
}

// answerRetries removes the members that their request has stored or cannot store, and prepares the others.
func (w *sharedWrite) answerRetries(ctx context.Context) {
	if w.request == "" || len(w.members) == 0 {
		return
	}
	parts := make([]*originals.Part, len(w.members))
	for i := range w.members {
		parts[i] = w.members[i].asPart()
	}
	state, err := w.pipeline.retries.findParts(ctx, w.request, w.ack, parts)
	if err != nil {
		w.failAll(err)
		return
	}
	w.removeDecided(ctx, parts)
	if len(w.members) == 0 {
		return
	}
	// A single append takes one entry either way, and its own answers any retry without a search.
	state.joins = len(w.members) > 1 && w.pipeline.retries.window.SharesEntries()
	first := &w.members[0]
	entry := first.Producer.ID
	if state.joins {
		entry = w.request
	}
	if err := w.pipeline.retries.admitEntry(first.stream, entry); err != nil {
		w.failAll(err)
		return
	}
	for i := range w.members {
		w.members[i].inRequest = state
	}
}

// removeDecided sets the result or error of the members that are not new, and removes them.
func (w *sharedWrite) removeDecided(ctx context.Context, parts []*originals.Part) {
	notOwner := w.confirmRefusals(ctx, parts)
	all := w.members
	w.members = all[:0]
	for i, part := range parts {
		m := &all[i]
		original, err := originalOf(part)
		switch {
		case err != nil && notOwner != nil:
			m.of.Err = forStream(notOwner, m.stream)
		case err != nil:
			m.of.Err = err
		case original.Last != 0:
			m.of.Result, w.repeats = w.pipeline.retries.repeated(&m.request, original), append(w.repeats, m.of)
		default:
			w.members = append(w.members, *m)
			continue
		}
		m.unstamp()
		w.bytes -= m.size
	}
	clear(all[len(w.members):])
}

// confirmRefusals checks the shard's owner once if any part is out of sequence; see confirmRefusal.
func (w *sharedWrite) confirmRefusals(ctx context.Context, parts []*originals.Part) error {
	for _, part := range parts {
		if _, err := originalOf(part); errors.Is(err, ErrSequence) {
			return w.pipeline.shard.confirmOwner(ctx, part.Stream)
		}
	}
	return nil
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
