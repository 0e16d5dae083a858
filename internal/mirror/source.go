package mirror

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Source gives a reader the mirrored rows of a deployment. It is safe for concurrent use.
type Source struct {
	catalog catalog.Catalog
	keys    *Keyring
}

// NewSource makes no request.
func NewSource(cat catalog.Catalog, classes objstore.Classes) *Source {
	return &Source{catalog: cat, keys: NewKeyring(classes)}
}

// Table returns the mirror, or nil if no row was mirrored when the caller's last catalog call
// began.
func (s *Source) Table() mirrortable.Store {
	table := s.catalog.Mirror()
	if table.Known() == mirrortable.Unused {
		return nil
	}
	return table
}

// Entry is a batch, or a hole if Hole.Rows is set. The batch then has only its Stream.
type Entry struct {
	segment.Batch
	Hole segment.Gap
}

// Decode yields the entries of a piece, or only those of a stream if that is set. It decodes one at a
// time, because they can be packed. Its errors are those of Keyring.Open, and end the sequence.
func (s *Source) Decode(ctx context.Context, p *mirrortable.Piece, stream string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		raw, err := s.keys.Open(ctx, p)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for frame, err := range Frames(p, raw) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if name, _, _, err := segment.BatchSpan(frame.Payload); err == nil && stream != "" && name != stream {
				continue
			}
			entry, err := decodeEntry(&frame)
			if err != nil {
				err = damaged(p, err)
			}
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

func decodeEntry(frame *segment.Frame) (Entry, error) {
	if frame.Kind == segment.KindGap {
		stream, hole, err := frame.Gap()
		return Entry{Batch: segment.Batch{Stream: string(stream)}, Hole: hole}, err
	}
	batch, err := segment.DecodeBatch(frame.Payload)
	return Entry{Batch: batch}, err
}
