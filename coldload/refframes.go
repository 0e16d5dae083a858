package coldload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// frameGetBytes bounds the GETs that all calls of RefFrames have in flight, including their gaps.
const frameGetBytes = 16 << 20

// frameBodies are the buffers of large GETs, whose chunks are copied out.
var frameBodies = sync.Pool{New: func() any { return new([leastShare]byte) }}

// RefFrames returns the verified frames of refs that have one chunk each, including trimmed rows.
// Erased rows are gaps.
// Consecutive refs that are close together in one object share a GET, whatever their streams. The
// caller may keep the frames. After an error, those of the refs that could not be read are nil.
func (r *Reader) RefFrames(ctx context.Context, refs []*catalog.Ref) ([][]byte, error) {
	return r.WatchedFrames(ctx, refs, records.Watcher{})
}

// WatchedFrames is RefFrames for Strandline's own servers. The watcher says which chunks stay encoded.
func (r *Reader) WatchedFrames(ctx context.Context, refs []*catalog.Ref, watcher records.Watcher) ([][]byte, error) {
	defer r.begin()()
	pieces, frames := make([]piece, len(refs)), make([][]byte, len(refs))
	for i, ref := range refs {
		if ref.Chunks != 1 || ref.Kind == catalog.RefLost || !ref.Kind.Known() {
			return frames, fmt.Errorf("%w: the ref of stream %q at %s is not one stored chunk; use Rows", segment.ErrInvalid, ref.Stream, ref.FirstPos())
		}
		pieces[i] = piece{ref: ref, chunk: chunkOf(ref), holds: &holds{ref.Rows, ref.RowSum}}
		erased, err := r.cfg.Erasures.OfRef(ctx, ref)
		if err != nil {
			return frames, err
		}
		if erased.Overlaps(ref.First, ref.Last) {
			pieces[i].erased = new(erased)
		}
		pieces[i].leavePacked()
		if watcher.WholeSparse {
			pieces[i].leaveSparse()
		}
		if watcher.Decoders != nil && pieces[i].staysCompressed() {
			pieces[i].chunk.Codec, pieces[i].chunk.Raw = segment.CodecNone, ref.Stored
		}
	}
	// The gaps are other streams' rows, and can be many.
	groups := coalesce(pieces, r.cfg.GapBytes/8, leastShare, leastShare)
	starts, errs := make([]int, len(groups)+1), make([]error, len(groups))
	for i := range groups {
		starts[i+1] = starts[i] + len(groups[i].pieces)
	}
	inParallel(len(groups), min(r.smallGets(), int(r.share()/leastShare)), func(i int) {
		decoders := watcher.Decoders
		if decoders != nil {
			decoders = decoders[starts[i]:]
		}
		errs[i] = r.groupFrames(ctx, &groups[i], frames[starts[i]:], decoders)
	})
	return frames, errors.Join(errs...)
}

func (r *Reader) groupFrames(ctx context.Context, g *group, frames [][]byte, decoders []records.Decoder) error {
	cost := min(g.length, frameGetBytes)
	if err := r.frameGets.Acquire(ctx, cost); err != nil {
		return err
	}
	defer r.frameGets.Release(cost)
	ref, shared := g.pieces[0].ref, len(g.pieces) > 1
	var body []byte
	if pooled := g.length > leastShare/2 && g.length <= leastShare; pooled && shared {
		buffer, _ := frameBodies.Get().(*[leastShare]byte)
		defer frameBodies.Put(buffer)
		body = buffer[:g.length]
	} else {
		body = make([]byte, g.length)
	}
	return r.eachBucket(ctx, ref, func(s *objstore.Store) error {
		_, err := s.ReadInto(ctx, ref.Key, g.offset, body)
		for i := 0; i < len(g.pieces) && err == nil; i++ {
			p := &g.pieces[i]
			stored := g.storedIn(body, p)
			if decoders != nil && p.staysCompressed() {
				decoders[i], err = p.decoder(stored)
				continue
			}
			frames[i], err = p.frames(nil, stored)
			if shared && p.chunk.Codec != segment.CodecZstd {
				frames[i] = bytes.Clone(frames[i]) // so that it does not keep the whole body
			}
		}
		return err
	})
}

func (p *piece) staysCompressed() bool {
	return p.erased == nil && p.ref.Codec == segment.CodecZstd && records.StaysCompressed(p.ref.Stored, p.ref.Raw)
}

// decoder verifies the checksums at once, so that a damaged chunk is read from the next bucket.
func (p *piece) decoder(stored []byte) (records.Decoder, error) {
	if _, err := segment.DecodeChunk(&p.chunk, stored); err != nil { // WatchedFrames has removed its codec
		return nil, &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
	}
	stored = bytes.Clone(stored)
	own := piece{chunk: chunkOf(p.ref), holds: p.holds}
	own.ref = new(*p.ref) // the caller may reuse its refs
	return func(dst []byte) ([]byte, error) { return own.frames(dst, stored) }, nil
}

// frames decodes a ref's only chunk. Without a codec, the result can share the stored bytes.
func (p *piece) frames(dst, stored []byte) ([]byte, error) {
	raw, err := segment.DecodeChunkInto(dst, &p.chunk, stored)
	if err == nil {
		err = p.verify(raw)
	}
	if err == nil && p.ref.Bytes != p.ref.Raw {
		raw, _, err = segment.CutRows(raw, p.ref.First, p.ref.Last)
	}
	if err == nil && p.erased != nil {
		raw, err = p.erased.Apply(nil, raw, p.ref.First, p.ref.Last)
	}
	if err != nil {
		return nil, &badChunk{ref: p.ref, offset: p.chunk.Offset, err: err}
	}
	return raw, nil
}

// SplitRefs returns for each ref one ref per chunk, which only RefFrames may use. It reads their
// objects' footers. After an error, those of the refs that could not be split are nil.
func (r *Reader) SplitRefs(ctx context.Context, refs []*catalog.Ref) ([][]catalog.Ref, error) {
	footers := r.loadFooters(ctx, refs)
	split, errs := make([][]catalog.Ref, len(refs)), make([]error, len(refs))
	for i, ref := range refs {
		split[i], errs[i] = footers.split(ref)
	}
	return split, errors.Join(errs...)
}

func (fs footerSet) split(ref *catalog.Ref) ([]catalog.Ref, error) {
	if ref.Chunks == 1 {
		return []catalog.Ref{*ref}, nil
	}
	pieces, err := fs.pieces(ref, 0)
	if err == nil {
		err = expect(ref, pieces)
	}
	if err != nil {
		return nil, err
	}
	split := make([]catalog.Ref, len(pieces))
	for i, p := range pieces {
		if p.holds == nil {
			return nil, fmt.Errorf("%w: the ref of stream %q at %s can only be verified as a whole; use Rows", segment.ErrInvalid, ref.Stream, ref.FirstPos())
		}
		r, c := *ref, &p.chunk
		r.Chunks, r.First, r.Last, r.Rows, r.RowSum = 1, p.first(), p.last(), p.holds.rows, p.holds.sum
		r.Offset, r.Stored, r.Raw, r.Codec, r.CRC, r.Sum = c.Offset, c.Stored, c.Raw, c.Codec, c.CRC, c.Sum
		if r.Bytes = c.Raw; r.First != c.First || r.Last != c.Last {
			r.Bytes = 0 // unknown, so that the chunk is cut
		}
		split[i] = r
	}
	return split, nil
}
