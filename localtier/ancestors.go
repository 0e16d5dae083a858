package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// retryOfAncestor returns the original result if q repeats an append of an earlier epoch, and
// an error if q is out of sequence with it. The zero Result leaves q to this chain.
func (s *shardLog) retryOfAncestor(ctx context.Context, q *request) (Result, error) {
	c, last := s.ancestorToCheck(q)
	if c == nil {
		return Result{}, nil
	}
	p := q.Producer
	_, known, _ := s.carried.producer(p.ID)
	same, err := s.repeats(ctx, q, c.Chain.Epoch, &last)
	switch {
	case err != nil:
		return Result{}, err
	case same:
		return s.repeated(q, Result{Epoch: c.Chain.Epoch, Shard: c.Chain.Shard, Term: c.Term, First: last.First, Last: last.Last}), nil
	case known, p.Sequence > last.Sequence && s.aliases.followsAlias(p):
		return Result{}, nil
	}
	return Result{}, &SequenceError{Chain: c.Chain, Producer: p.ID, Sequence: p.Sequence, Expect: last.Sequence + 1, Others: p.Sequence == last.Sequence}
}

// ancestorToCheck returns the producer's last append in an earlier epoch. The chain is nil if there
// is none, or if q continues from that append or from one in this chain.
func (s *shardLog) ancestorToCheck(q *request) (*producerwindow.Ancestor, producerwindow.Append) {
	p := q.Producer
	c, last := s.producers.AncestorOf(q.stream, p.ID)
	// Salvage renumbers its frames for each shard count, and skips one whose sequence is taken.
	if c == nil || isSalvage(p) || p.Sequence == last.Sequence+1 {
		return nil, last
	}
	if here, known, _ := s.carried.producer(p.ID); known && p.Sequence == here.Sequence+1 {
		return nil, last
	}
	return c, last
}

// repeats reports whether q has the sequence and rows of an append to a closed chain.
func (s *shardLog) repeats(ctx context.Context, q *request, epoch segment.Epoch, last *producerwindow.Append) (bool, error) {
	same := q.Producer.Sequence == last.Sequence && segment.Seq(len(q.rows)) == last.Last-last.First+1
	if !same || q.Keyed {
		return same, nil
	}
	if last.HasDigest() {
		return q.matches(last.Digest), nil
	}
	stored := comparison{q: new(*q), last: last.Producer, from: last.First}
	if err := s.compareShared(ctx, epoch, &stored); err != nil {
		return false, fmt.Errorf("read the last append of producer %q to verify the retry: %w", last.ID, err)
	}
	return stored.same(), nil
}
