package coldload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// piece is one chunk to read for one ref.
type piece struct {
	ref   *catalog.Ref
	chunk segment.Chunk
	// ends is whether the ref's span ends with this piece: its tally is checked then.
	ends bool
	// holds is what the chunk must have of the ref's rows (nil: not known).
	holds *holds
	// alone is set if other chunks of the ref are skipped, so that holds replaces the ref's tally.
	alone bool
	// sparse is set if the chunk decodes to its sparse frames; see leaveSparse.
	sparse bool
	// erased is set by WatchedFrames if the ref has erased rows.
	erased *erasure.Seqs
}

// first and last bound the ref's rows in the chunk.
func (p *piece) first() segment.Seq { return max(p.ref.First, p.chunk.First) }
func (p *piece) last() segment.Seq  { return min(p.ref.Last, p.chunk.Last) }

// holds is a number of rows and their row sum.
type holds struct{ rows, sum uint64 }

// pieces turns a ref into the chunks that hold its rows from a position on.
func (fs footerSet) pieces(ref *catalog.Ref, from segment.Seq) ([]piece, error) {
	switch ref.Kind {
	case catalog.RefSlot, catalog.RefStream, catalog.RefPack:
	case catalog.RefLost:
		return nil, accepted(ref, from)
	default:
		return nil, fmt.Errorf("%w: ref of stream %q at %s has the unknown kind %q", catalog.ErrCorrupt, ref.Stream, ref.FirstPos(), ref.Kind)
	}
	if ref.Chunks == 1 {
		return []piece{{ref: ref, chunk: chunkOf(ref), ends: true}}, nil
	}
	f := fs[ref.Key]
	if f.err != nil {
		return nil, f.err
	}
	return piecesOf(ref, f.footer, from)
}

// chunkOf is the chunk of a ref that has just one.
func chunkOf(ref *catalog.Ref) segment.Chunk {
	return segment.Chunk{
		Stream: ref.Stream, Epoch: ref.Epoch, Shard: ref.Shard,
		First: ref.First, Last: ref.Last, Rows: ref.Rows, MinTime: ref.MinTime, MaxTime: ref.MaxTime,
		Offset: ref.Offset, Stored: ref.Stored, Raw: ref.Raw,
		Codec: ref.Codec, CRC: ref.CRC, Sum: ref.Sum,
	}
}

// piecesOf picks the chunks of the ref's span from the footer. All of the span's
// chunks are needed for the tally unless the read begins inside the ref.
func piecesOf(ref *catalog.Ref, f *segment.Footer, from segment.Seq) ([]piece, error) {
	var out []piece
	var last segment.Seq
	start := sort.Search(len(f.Chunks), func(i int) bool {
		c := &f.Chunks[i]
		return cmp.Or(cmp.Compare(c.Stream, ref.Stream), cmp.Compare(c.Epoch, ref.Epoch), cmp.Compare(c.Last, max(ref.First, from))) >= 0
	})
	for _, c := range f.Chunks[start:] {
		if c.Stream != ref.Stream || c.Epoch != ref.Epoch || c.First > ref.Last {
			break
		}
		out = append(out, piece{ref: ref, chunk: c})
		last = c.Last
	}
	if len(out) == 0 || last < ref.Last {
		return nil, &ReadError{
			Stream: ref.Stream, At: segment.Pos{Epoch: ref.Epoch, Seq: last + 1}, Key: ref.Key, Kind: ErrCorrupt,
			Detail: fmt.Sprintf("its footer covers the stream only up to seq %d, the ref records %d", last, ref.Last),
		}
	}
	out[len(out)-1].ends = true
	return out, nil
}

// expect fills in what each chunk must hold of its ref's rows: what the footer says of
// one that is wholly the ref's, and the rest of the ref's rows of one that is cut.
func expect(ref *catalog.Ref, ps []piece) error {
	if ref.Chunks == 1 {
		ps[0].holds = &holds{ref.Rows, ref.RowSum}
		return nil
	}
	rest := holds{ref.Rows, ref.RowSum}
	var cut *piece
	for i := range ps {
		p := &ps[i]
		if p.chunk.First < ref.First || p.chunk.Last > ref.Last {
			if cut != nil {
				return nil // cut on both sides: only the sum of the two is known
			}
			cut = p
			continue
		}
		p.holds = &holds{p.chunk.Rows, p.chunk.RowSum}
		rest.rows -= p.chunk.Rows
		rest.sum -= p.chunk.RowSum
	}
	if cut != nil {
		cut.holds = &rest
		return nil
	}
	if rest != (holds{}) {
		return &ReadError{
			Stream: ref.Stream, At: ref.FirstPos(), Key: ref.Key, Kind: ErrCorrupt,
			Detail: fmt.Sprintf("its footer does not add up to the %d rows of sum %016x of the ref from %d to %d", ref.Rows, ref.RowSum, ref.First, ref.Last),
		}
	}
	return nil
}

// eachBucket is objread.Any for the buckets of a ref's class, with this package's errors.
func (r *Reader) eachBucket(ctx context.Context, ref *catalog.Ref, read func(*objstore.Store) error) error {
	set, err := r.classes.Set(string(ref.Class))
	if err != nil {
		return fmt.Errorf("stream %q: %w", ref.Stream, err)
	}
	err = objread.Any(ctx, set, read)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case objread.StateOf(err) == objread.Unreachable:
		return fmt.Errorf("stream %q: read %s: %w", ref.Stream, ref.Key, err)
	case objread.IsDamaged(err):
		if bad := (*badChunk)(nil); errors.As(err, &bad) {
			ref = bad.ref
		}
		return &ReadError{Stream: ref.Stream, At: ref.FirstPos(), Key: ref.Key, Kind: ErrCorrupt, Err: err}
	}
	return &goneError{key: ref.Key}
}

// badChunk is a chunk that does not decode, one of several that came in one range.
type badChunk struct {
	ref    *catalog.Ref
	offset int64
	err    error
}

func (e *badChunk) Error() string { return fmt.Sprintf("chunk at byte %d: %v", e.offset, e.err) }
func (e *badChunk) Unwrap() error { return e.err }

// Is lets objread recognise a chunk that decodes, but has other rows than its ref records.
func (e *badChunk) Is(target error) bool {
	return target == segment.ErrCorrupt && errors.Is(e.err, ErrCorrupt)
}

// goneError: no object stands at the key.
type goneError struct{ key string }

func (e *goneError) Error() string { return "object " + e.key + " is missing" }
