package localtier

import (
	"context"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/internal/originals"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// errRecheck means that a producer's last append has changed, so an append must look for its original again.
var errRecheck = partitions.ErrRecheck

// retryChecker decides whether an append with a producer is new or a retry, and keeps the shard's
// producer table, from which it decides that. It is safe for concurrent use.
type retryChecker struct {
	*shardenv.Env
	shard interface{ Refusal() error }

	carried   *carried          // has this chain's producers, including their queued appends
	window    *producers.Window // has those of earlier epochs, and limits new ones
	originals *originals.Finder
	salvage   *salvage.Guard

	partitions *partitions.Shard
	sequencer  *sequencer
	durability *durability
	onRetry    func(producer string, rows int) // may be nil
}

// findOriginal returns the result of the append that q repeats, once that is as durable as q asks. It returns the
// zero Result if q is new, and a *SequenceError if q is neither.
func (r *retryChecker) findOriginal(ctx context.Context, q *request) (Result, error) {
	original, err := r.findInAncestor(ctx, q)
	if err != nil {
		return Result{}, err
	}
	if original.Last != 0 {
		return r.repeated(q, original), nil
	}
	if original, err = r.findInRequest(ctx, q); err != nil {
		return Result{}, err
	}
	if original.Last != 0 {
		return r.repeated(q, original), nil
	}
	if r.isNext(q.Producer) {
		return Result{}, nil
	}
	if original, err = r.findInChain(ctx, q); err != nil {
		return Result{}, err
	}
	return r.repeated(q, original), nil
}

// repeated counts a retry and returns its result.
func (r *retryChecker) repeated(q *request, original Result) Result {
	if r.onRetry != nil {
		r.onRetry(q.Producer.ID, len(q.rows))
	}
	original.Repeated = q.ReportRepeat
	return original
}

// knows reports whether this chain has an append of a producer, durable or queued.
func (r *retryChecker) knows(producer string) bool {
	_, known, _ := r.carried.producer(producer)
	return known
}

// isNext reports whether this chain accepts a sequence. That can change unless the append lock is held.
func (r *retryChecker) isNext(p Producer) bool {
	last, known, _ := r.carried.producer(p.ID)
	return !known || p.follows(last.Sequence) || r.followsSalvaged(p, last.Sequence)
}

// followsSalvaged reports whether the gap between a producer's last sequence and p ends with a salvaged append.
func (r *retryChecker) followsSalvaged(p Producer, last uint64) bool {
	return p.Sequence > last && r.salvage.FollowsAlias(salvage.Producer(p))
}

// findInChain is for a sequence that is not the next one. It answers only once the producer's last append
// is durable, and fails with errRecheck if that has changed meanwhile.
func (r *retryChecker) findInChain(ctx context.Context, q *request) (Result, error) {
	p := q.Producer
	last, known, pending := r.carried.producer(p.ID)
	if !known {
		return Result{}, errRecheck
	}
	end, err := r.awaitPending(ctx, pending)
	if err != nil {
		return Result{}, err
	}
	if p.follows(last.Sequence) {
		return Result{}, errRecheck
	}
	if p.Sequence != last.Sequence {
		return Result{}, outOfSequence(r.Chain, p, last.Sequence)
	}
	same, err := r.repeatsOwn(ctx, q, last)
	if err != nil {
		return Result{}, err
	}
	if !same { // the original's result would acknowledge rows that were never written
		return Result{}, outOfSequence(r.Chain, p, last.Sequence)
	}
	if err := r.durability.acknowledgeStored(ctx, end, last.First, last.Last, q.Ack); err != nil {
		return Result{}, err
	}
	return resultIn(r.Env, last.First, last.Last), nil
}

// outOfSequence refuses an append that neither follows nor repeats its producer's last one.
func outOfSequence(chain segment.Chain, p Producer, last uint64) error {
	return &SequenceError{Chain: chain, Producer: p.ID, Sequence: p.Sequence, Expect: last + 1, Others: p.Sequence == last}
}

// awaitPending returns the end of a producer's frame once that is durable, or zero if none is queued.
func (r *retryChecker) awaitPending(ctx context.Context, pending *carriedChange) (wal.Offset, error) {
	if pending == nil {
		return wal.Offset{}, nil
	}
	return r.sequencer.awaitOther(ctx, "append: the rows", pending.ticket)
}

// repeatsOwn is repeats for a durable append to this chain. It fails with errRecheck if the producer
// has appended again meanwhile.
func (r *retryChecker) repeatsOwn(ctx context.Context, q *request, last segment.Producer) (bool, error) {
	original := producerwindow.Append{Producer: last}
	if mustCompareRows := q.hasShapeOf(last) && !q.Keyed; mustCompareRows {
		digest, found, current := r.carried.digest(last)
		if !current {
			return false, errRecheck
		}
		if found {
			original.Digest = digest
		}
	}
	return r.repeats(ctx, q, r.Chain.Epoch, &original)
}

// repeats reports whether q has the sequence and rows of an append in an epoch.
func (r *retryChecker) repeats(ctx context.Context, q *request, epoch segment.Epoch, last *producerwindow.Append) (bool, error) {
	switch {
	case !q.hasShapeOf(last.Producer):
		return false, nil
	case q.Keyed:
		return true, nil
	case last.HasDigest():
		return q.matches(last.Digest), nil
	}
	return r.originals.SameRows(ctx, q.attempt(), epoch, last.Producer)
}

// hasShapeOf reports whether q has the sequence and the number of rows of a stored append.
func (q *request) hasShapeOf(stored segment.Producer) bool {
	return q.Producer.Sequence == stored.Sequence && segment.Seq(len(q.rows)) == stored.Last-stored.First+1
}

// findInAncestor returns the original result if q repeats an append of an earlier epoch, and an
// error if q is out of sequence with it. The zero Result leaves q to this chain.
func (r *retryChecker) findInAncestor(ctx context.Context, q *request) (Result, error) {
	c, last := r.ancestorToCheck(q)
	if c == nil {
		return Result{}, nil
	}
	continuesHere := r.knows(q.Producer.ID)
	same, err := r.repeats(ctx, q, c.Chain.Epoch, &last)
	switch {
	case err != nil:
		return Result{}, err
	case same:
		return Result{Epoch: c.Chain.Epoch, Shard: c.Chain.Shard, Term: c.Term, First: last.First, Last: last.Last}, nil
	case continuesHere, r.followsSalvaged(q.Producer, last.Sequence):
		return Result{}, nil
	}
	return Result{}, outOfSequence(c.Chain, q.Producer, last.Sequence)
}

// ancestorToCheck returns the producer's last append in an earlier epoch. The chain is nil if there
// is none, or if q continues from that append or from one in this chain.
func (r *retryChecker) ancestorToCheck(q *request) (*producerwindow.Ancestor, producerwindow.Append) {
	p := q.Producer
	c, last := r.window.AncestorOf(q.stream, p.ID)
	// Salvage renumbers its frames for each shard count, and skips one whose sequence is taken.
	if c == nil || salvage.IsProducer(p.ID) || p.Sequence == last.Sequence+1 {
		return nil, last
	}
	if here, known, _ := r.carried.producer(p.ID); known && p.Sequence == here.Sequence+1 {
		return nil, last
	}
	return c, last
}

// confirmNew fails with errRecheck if another attempt may have stored the rows since the search for
// their original. The append lock is held.
func (r *retryChecker) confirmNew(q *request) error {
	p := q.Producer
	if p.ID == "" {
		return nil
	}
	// Earlier appends may have been dropped unconfirmed, and their sender must be able to resend them in order.
	if q.ConfirmLater && p.Sequence > 1 && !r.knows(p.ID) {
		return &SequenceError{Chain: r.Chain, Producer: p.ID, Sequence: p.Sequence, Expect: 1}
	}
	if !r.requestUnchanged(q.inRequest) || !r.takeSequence(q) {
		return errRecheck
	}
	return nil
}

func (r *retryChecker) takeSequence(q *request) bool {
	if q.partition.Idempotent() {
		return r.partitions.TakeSequence(q.partition)
	}
	return r.isNext(q.Producer)
}

// label gives the nth frame of an append the producer and sequence by which a retry will find it, and
// returns the digest that is stored with it. previous is the frame before it. The append lock is held.
func (q *request) label(b *segment.Batch, nth int, previous segment.Pos) (_ segment.RowsDigest, hasDigest bool) {
	b.Producer, b.Sequence = q.Producer.ID, q.Producer.Sequence
	switch {
	case q.joinsRequest():
		entry := &q.inRequest.entry
		b.Producer = namespace.InRequest(entry.ID, q.Producer.ID)
		return entry.NextDigest(q.Producer.ID, q.Producer.Sequence, len(q.rows)), true
	case q.partition.Idempotent() && nth > 0: // no other append with a producer has several frames
		part := q.partition.Rest[nth-1]
		part.LinkTo(previous)
		b.Sequence = part.Sequence
		return *part.Digest, true
	case q.partition.Idempotent():
		return *q.partition.Digest, true
	}
	return segment.RowsDigest{Sum: q.sum, Assigned: q.assigned}, q.needsSum()
}

// noteQueued enters a frame in the producer table. The digest may be nil. The append lock is held.
func (r *retryChecker) noteQueued(q *request, b *segment.Batch, digest *segment.RowsDigest, ticket wal.Ticket) {
	change := carriedChange{ticket: ticket, kind: segment.KindBatch, producer: segment.Producer{
		ID: namespace.Entry(b.Producer), Sequence: b.Sequence, First: b.First, Last: b.Last(),
	}}
	if digest != nil {
		change.digest = *digest
	}
	if q.joinsRequest() {
		q.inRequest.entry.Producer, q.inRequest.entry.Digest = change.producer, change.digest
	}
	r.carried.queue(change)
}
