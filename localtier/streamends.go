package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/segment"
)

// StreamEnds returns the last seq of each stream that has visible rows in a shard from a seq on,
// and the seq after the last such row. With from 0 it covers the unpublished rows. It uses the
// index and reads no rows. Reserved streams are included. Its errors are those of ReadShard.
func (w *Writer) StreamEnds(ctx context.Context, shard segment.Shard, from segment.Seq) (ends map[string]segment.Seq, next segment.Seq, err error) {
	s, err := w.served(ctx, shard)
	if err != nil {
		return nil, 0, err
	}
	if s.visible.indexLags() {
		s.sequencer.mu.Lock() // its holder is about to queue those rows in the index
		s.index.settle()
		s.sequencer.mu.Unlock()
	}
	if _, next, err = s.localSpan(); err != nil {
		return nil, 0, err
	}
	ends, err = s.streamEndsBefore(ctx, from, next)
	return ends, next, err
}

// streamEnds is StreamEnds for all durable rows.
func (s *shardLog) streamEnds(ctx context.Context, from segment.Seq) (map[string]segment.Seq, error) {
	if err := s.unreadableNow(); err != nil {
		return nil, err
	}
	s.index.settle()
	_, next := s.index.span()
	return s.streamEndsBefore(ctx, from, next)
}

func (s *shardLog) streamEndsBefore(ctx context.Context, from, next segment.Seq) (map[string]segment.Seq, error) {
	h := s.index.holds.begin()
	defer h.end()
	ends := map[string]segment.Seq{}
	for seq := cmp.Or(from, s.ChainRow().NextSeq, 1); seq < next; {
		v, err := s.index.look(ctx, seq, "", h)
		switch first, _ := s.index.span(); {
		case errors.Is(err, errNotHere) && from == 0 && seq < first:
			seq = first // published and deleted meanwhile
			continue
		case errors.Is(err, errNotHere):
			return nil, &NotLocalError{Chain: s.chain, First: first}
		case err != nil:
			return nil, err
		}
		for i := range v.all(seq, next-1) {
			ends[v.stream(i)] = v.end(i) - 1
		}
		seq = v.next
	}
	return ends, nil
}

// LastLocal returns a stream's last durable row and its segment, or 0 if it is before from.
func (s *shardLog) LastLocal(ctx context.Context, stream string, from segment.Seq) (segment.Seq, segment.ID, error) {
	h := s.index.holds.begin()
	defer h.end()
	for _, end := s.index.span(); end > from; {
		v, err := s.index.look(ctx, end-1, stream, h)
		if errors.Is(err, errNotHere) && s.ChainRow().NextSeq >= end {
			return 0, 0, condition.ErrMoved // absorbed and unlinked meanwhile
		}
		if err != nil {
			return 0, 0, fmt.Errorf("read the end of stream %q: %w", stream, err)
		}
		if v.chain.n > 0 {
			if last := v.end(int(v.chain.last)) - 1; last >= from {
				return last, v.id, nil
			}
		}
		end = v.base
	}
	return 0, 0, nil
}
