package coldload

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/records"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// RefFrames returns the verified frames of refs that have one chunk each, including trimmed rows.
// Consecutive refs that are close together in one object share a GET, whatever their streams. The
// caller may keep the frames. After an error, those of the refs that could not be read are nil.
func (r *Reader) RefFrames(ctx context.Context, refs []*catalog.Ref) ([][]byte, error) {
	defer r.begin()()
	pieces, frames := make([]piece, len(refs)), make([][]byte, len(refs))
	for i, ref := range refs {
		if ref.Chunks != 1 || ref.Kind == catalog.RefLost || !ref.Kind.Known() {
			return frames, fmt.Errorf("%w: the ref of stream %q at %s is not one stored chunk; use Rows", segment.ErrInvalid, ref.Stream, ref.FirstPos())
		}
		pieces[i] = piece{ref: ref, chunk: chunkOf(ref), holds: &holds{ref.Rows, ref.RowSum}}
		pieces[i].leavePacked()
		if w := records.WatcherOf(ctx); w != nil && w.WholeSparse {
			pieces[i].leaveSparse()
		}
	}
	// The gaps are other streams' rows, and can be many.
	groups := coalesce(pieces, r.cfg.GapBytes/8, leastShare)
	starts, errs := make([]int, len(groups)+1), make([]error, len(groups))
	for i := range groups {
		starts[i+1] = starts[i] + len(groups[i].pieces)
	}
	inParallel(len(groups), min(r.smallGets(), int(r.share()/leastShare)), func(i int) {
		errs[i] = r.groupFrames(ctx, &groups[i], frames[starts[i]:])
	})
	return frames, errors.Join(errs...)
}

func (r *Reader) groupFrames(ctx context.Context, g *group, frames [][]byte) error {
	ref, body := g.pieces[0].ref, make([]byte, g.length)
	return r.eachBucket(ctx, ref, func(s *objstore.Store) error {
		_, err := s.ReadInto(ctx, ref.Key, g.offset, body)
		for i := 0; i < len(g.pieces) && err == nil; i++ {
			p := &g.pieces[i]
			frames[i], err = p.frames(body[p.chunk.Offset-g.offset:][:p.chunk.Stored])
		}
		return err
	})
}

// frames decodes a ref's only chunk. The result does not share the stored bytes.
func (p *piece) frames(stored []byte) ([]byte, error) {
	raw, err := segment.DecodeChunk(&p.chunk, stored)
	if err == nil {
		err = p.verify(raw)
	}
	if err == nil && p.ref.Bytes != p.ref.Raw {
		raw, _, err = segment.CutRows(raw, p.ref.First, p.ref.Last)
	}
	if err != nil {
		return nil, &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
	}
	if p.chunk.Codec == segment.CodecNone {
		raw = bytes.Clone(raw)
	}
	return raw, nil
}
