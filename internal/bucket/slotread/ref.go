package slotread

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// EachRow visits a ref's rows in [from, to]. A row's bytes are valid only during its visit.
func EachRow(ctx context.Context, classes objstore.Classes, ref *catalog.Ref, from, to segment.Seq, visit func(segment.Row) (more bool)) error {
	return EachFrame(ctx, classes, ref, from, to, RowsIn(from, to, visit, nil))
}

// RowsIn returns a visitor for EachFrame that passes on the rows and the gaps in [from, to]. cleaned may be nil.
func RowsIn(from, to segment.Seq, visit func(segment.Row) (more bool), cleaned func(segment.Gap) (more bool)) func(*segment.Frame) (more bool, _ error) {
	return func(f *segment.Frame) (more bool, _ error) {
		if f.Kind == segment.KindGap && cleaned != nil {
			_, g, err := f.Gap()
			g = g.Cut(from, to)
			return err == nil && (g.Rows == 0 || cleaned(g)), err
		}
		rows := f.Rows()
		for row := (segment.Row{}); rows.Next(&row); {
			if from <= row.Seq && row.Seq <= to && !visit(row) {
				return false, nil
			}
		}
		return true, rows.Err()
	}
}

// EachFrame visits the frames of those chunks of a ref that have rows in [from, to]. If a copy of the
// object cannot be read, it continues in the next bucket.
func EachFrame(ctx context.Context, classes objstore.Classes, ref *catalog.Ref, from, to segment.Seq, visit func(*segment.Frame) (more bool, _ error)) error {
	set, err := classes.Set(string(ref.Class))
	if err != nil {
		return err
	}
	return objread.Any(ctx, set, func(store *objstore.Store) error {
		return eachFrameIn(ctx, store, ref, &from, to, func(f *segment.Frame) (bool, error) {
			more, err := visit(f)
			if err != nil {
				return false, objread.Abort(err)
			}
			return more, nil
		})
	})
}

// eachFrameIn advances from past each chunk that it has visited.
func eachFrameIn(ctx context.Context, store *objstore.Store, ref *catalog.Ref, from *segment.Seq, to segment.Seq, visit func(*segment.Frame) (more bool, _ error)) error {
	tail, err := objread.Footer(ctx, store, objread.Object{Key: ref.Key, Identity: objread.Serving(ref)})
	if err != nil {
		return segment.InFile(err, ref.Key, 0)
	}
	var wanted segment.Footer
	for _, chunk := range tail.Footer.Chunks {
		if chunk.Stream == ref.Stream && chunk.Epoch == ref.Epoch && chunk.Last >= *from && chunk.First <= to {
			wanted.Chunks = append(wanted.Chunks, chunk)
		}
	}
	chunks := NewChunks(ctx, store, ref.Key, &wanted)
	for i := range wanted.Chunks {
		raw, err := chunks.Raw(i)
		if err != nil {
			return err
		}
		if more, err := eachFrameOf(raw, visit); err != nil || !more {
			return err
		}
		*from = wanted.Chunks[i].Last + 1
	}
	return nil
}

func eachFrameOf(chunk []byte, visit func(*segment.Frame) (more bool, _ error)) (more bool, _ error) {
	for len(chunk) > 0 {
		f, n, err := segment.ParseChunkFrame(chunk)
		if err != nil {
			return false, err
		}
		if more, err := visit(&f); err != nil || !more {
			return false, err
		}
		chunk = chunk[n:]
	}
	return true, nil
}
