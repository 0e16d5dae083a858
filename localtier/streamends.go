package localtier

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/segment"
)

// StreamEnds returns the last seq of each stream that has durable rows in a shard from a seq on,
// and the seq after the shard's last row. With from 0 it covers the unpublished rows. It uses the
// index and reads no rows. Reserved streams are included. Its errors are those of ReadShard.
func (w *Writer) StreamEnds(ctx context.Context, shard segment.Shard, from segment.Seq) (ends map[string]segment.Seq, next segment.Seq, err error) {
	s, err := w.served(ctx, shard)
	if err != nil {
		return nil, 0, err
	}
	return s.streamEnds(ctx, from)
}

func (s *shardLog) streamEnds(ctx context.Context, from segment.Seq) (ends map[string]segment.Seq, next segment.Seq, err error) {
	if _, next, err = s.localSpan(); err != nil {
		return nil, 0, err
	}
	h := s.index.holds.begin()
	defer h.end()
	ends = map[string]segment.Seq{}
	for seq := cmp.Or(from, s.chainRow().NextSeq, 1); seq < next; {
		v, err := s.index.look(ctx, seq, "", h)
		switch first, _ := s.index.span(); {
		case errors.Is(err, errNotHere) && from == 0 && seq < first:
			seq = first // published and deleted meanwhile
			continue
		case errors.Is(err, errNotHere):
			return nil, 0, &NotLocalError{Chain: s.chain, First: first}
		case err != nil:
			return nil, 0, err
		}
		for i := range v.all(seq, next-1) {
			ends[v.stream(i)] = v.end(i) - 1
		}
		seq = v.next
	}
	return ends, next, nil
}
