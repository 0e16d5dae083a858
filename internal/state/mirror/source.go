package mirror

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/strandline/strandline/internal/base/unwrap"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Source gives a reader the mirrored rows of a deployment. It is safe for concurrent use.
type Source struct {
	catalog unwrap.Clock
	keys    *Keyring
	table   atomic.Pointer[mirrortable.Store]
}

// NewSource makes no request.
func NewSource(cat unwrap.Clock, classes objstore.Classes) *Source {
	return &Source{catalog: cat, keys: NewKeyring(classes)}
}

type omitKey struct{}

// Omit returns a context whose reads leave out mirrored rows. It is for a shard's owner, which
// reads them from its disk.
func Omit(ctx context.Context) context.Context { return context.WithValue(ctx, omitKey{}, true) }

// Table returns the mirror, or nil if no row was mirrored when the caller's last catalog call
// began, or if ctx is from Omit.
func (s *Source) Table(ctx context.Context) (mirrortable.Store, error) {
	if ctx.Value(omitKey{}) != nil {
		return nil, nil
	}
	table := s.table.Load()
	if table == nil {
		found, err := mirrortable.Of(ctx, s.catalog)
		if err != nil {
			return nil, fmt.Errorf("check for mirrored rows: %w", err)
		}
		table = &found
		s.table.Store(table)
	}
	if (*table).Known() == mirrortable.Unused {
		return nil, nil
	}
	return *table, nil
}

// Decode yields the batches of a piece, or only those of a stream if that is set. It decodes one at a
// time, because they can be packed. Its errors are those of Keyring.Open, and end the sequence.
func (s *Source) Decode(ctx context.Context, p *mirrortable.Piece, stream string) iter.Seq2[segment.Batch, error] {
	return func(yield func(segment.Batch, error) bool) {
		raw, err := s.keys.Open(ctx, p)
		if err != nil {
			yield(segment.Batch{}, err)
			return
		}
		for payload, err := range Batches(p, raw) {
			if err != nil {
				yield(segment.Batch{}, err)
				return
			}
			if name, _, _, err := segment.BatchSpan(payload); err == nil && stream != "" && name != stream {
				continue
			}
			batch, err := segment.DecodeBatch(payload)
			if err != nil {
				err = damaged(p, err)
			}
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}
