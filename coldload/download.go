package coldload

import (
	"context"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
)

// download reads a range without verifying it. A chunk is verified when it is decoded, and one that
// fails goes to reread.
func (r *Reader) download(ctx context.Context, g *group, body []byte) error {
	return r.readRange(ctx, &g.pieces[0], body, func([]byte) error { return nil })
}

// reread downloads one chunk from each bucket until decode accepts it. decode may keep the bytes.
func (r *Reader) reread(ctx context.Context, p *piece, decode func(stored []byte) error) error {
	return r.readRange(ctx, p, make([]byte, p.chunk.Stored), decode)
}

// readRange fills body from the start of a chunk.
func (r *Reader) readRange(ctx context.Context, from *piece, body []byte, accept func([]byte) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return objread.Confirm(func() error {
		return r.eachBucket(ctx, from.ref, func(s *objstore.Store) error {
			if _, err := s.ReadInto(ctx, from.ref.Key, from.chunk.Offset, body); err != nil {
				return err
			}
			if err := accept(body); err != nil {
				return &badChunk{ref: from.ref, offset: from.chunk.Offset, err: err}
			}
			return nil
		})
	})
}
