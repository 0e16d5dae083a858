package coldload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// RefRows returns the verified rows of refs that have one chunk each, including trimmed rows.
// Consecutive refs that are close together in one object share a GET, whatever their streams. The
// caller may keep the rows. After an error, those of the refs that could not be read are nil.
func (r *Reader) RefRows(ctx context.Context, refs []*catalog.Ref) ([][]segment.Row, error) {
	defer r.begin()()
	pieces, rows := make([]piece, len(refs)), make([][]segment.Row, len(refs))
	for i, ref := range refs {
		if ref.Chunks != 1 || ref.Kind == catalog.RefLost || !ref.Kind.Known() {
			return rows, fmt.Errorf("%w: the ref of stream %q at %s is not one stored chunk; use Rows", segment.ErrInvalid, ref.Stream, ref.FirstPos())
		}
		pieces[i] = piece{ref: ref, chunk: chunkOf(ref)}
	}
	// The gaps are other streams' rows, and can be many.
	groups := coalesce(pieces, r.cfg.GapBytes/8, leastShare)
	starts, errs := make([]int, len(groups)+1), make([]error, len(groups))
	for i := range groups {
		starts[i+1] = starts[i] + len(groups[i].pieces)
	}
	inParallel(len(groups), min(r.smallGets(), int(r.share()/leastShare)), func(i int) {
		errs[i] = r.groupRows(ctx, &groups[i], rows[starts[i]:])
	})
	return rows, errors.Join(errs...)
}

func (r *Reader) groupRows(ctx context.Context, g *group, rows [][]segment.Row) error {
	ref, body := g.pieces[0].ref, make([]byte, g.length)
	return r.eachBucket(ctx, ref, func(s *objstore.Store) error {
		_, err := s.ReadInto(ctx, ref.Key, g.offset, body)
		var sp span
		for i := 0; i < len(g.pieces) && err == nil; i++ {
			p := &g.pieces[i]
			rows[i], err = sp.allRows(p, body[p.chunk.Offset-g.offset:][:p.chunk.Stored])
		}
		return err
	})
}

// allRows decodes a ref's only chunk. The rows do not share the stored bytes.
func (s *span) allRows(p *piece, stored []byte) ([]segment.Row, error) {
	raw, err := segment.DecodeChunk(&p.chunk, stored)
	if err != nil {
		return nil, &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
	}
	if p.chunk.Codec == segment.CodecNone {
		raw = bytes.Clone(raw)
	}
	rows := make([]segment.Row, 0, min(p.ref.Rows, uint64(len(raw))))
	s.begin(p.ref, 0)
	next, _, err := s.deliver(raw, 0, math.MaxUint64, func(r Row) bool {
		rows = append(rows, r.Row)
		return true
	})
	if err == nil {
		err = s.end(next)
	}
	if err != nil {
		return nil, err
	}
	return rows, nil
}
