package slotread

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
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
// object is missing or corrupt, it continues in the next bucket.
func EachFrame(ctx context.Context, classes objstore.Classes, ref *catalog.Ref, from, to segment.Seq, visit func(*segment.Frame) (more bool, _ error)) error {
	set, err := classes.Set(string(ref.Class))
	if err != nil {
		return err
	}
	var visitErr error
	for _, store := range set {
		err = eachFrameIn(ctx, store, ref, &from, to, func(f *segment.Frame) (more bool, _ error) {
			more, visitErr = visit(f)
			return more, visitErr
		})
		if visitErr != nil || !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrCorrupt) && !segment.IsStructural(err) {
			break
		}
	}
	return err
}

// eachFrameIn advances from past each chunk that it has visited.
func eachFrameIn(ctx context.Context, store *objstore.Store, ref *catalog.Ref, from *segment.Seq, to segment.Seq, visit func(*segment.Frame) (more bool, _ error)) error {
	footer, err := readFooter(ctx, store, ref.Key)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(footer.Chunks, func(c segment.Chunk) bool { return matchesRef(&c, ref) }) {
		return &segment.CorruptionError{File: ref.Key, Reason: "it does not match the slot registered in the catalog; run strandline fsck"}
	}
	var wanted segment.Footer
	for _, chunk := range footer.Chunks {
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

// matchesRef reports whether a chunk can be the one that a ref was registered with. Only a slot's
// key can hold other rows: writers compete for it, and the loser's upload succeeds if the slot is lost.
func matchesRef(c *segment.Chunk, ref *catalog.Ref) bool {
	if !ref.IsSlot() {
		return true
	}
	return c.Stream == ref.Stream && c.Sum == ref.Sum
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

func readFooter(ctx context.Context, store *objstore.Store, key string) (*segment.Footer, error) {
	return segment.ReadFooter(func(n int64) ([]byte, int64, error) {
		tail, info, err := store.ReadSuffix(ctx, key, n)
		return tail, info.Size, err
	})
}
