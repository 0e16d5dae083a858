package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// ErrAbsorbed means that the chain advanced while its pieces were read. Read its row again.
var ErrAbsorbed = errors.New("the mirrored rows were published meanwhile")

// DamageError names the mirrored rows that cannot be published. It matches ErrDamaged.
type DamageError struct {
	Chain      segment.Chain
	From, Next segment.Seq
	Cause      error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("seqs %d to %d of chain %s cannot be recovered from the mirror (%v); restart their writer on its disk, or delete them with strandline accept-loss --mirror",
		e.From, e.Next-1, e.Chain, e.Cause)
}

func (e *DamageError) Unwrap() []error { return []error{ErrDamaged, e.Cause} }

// NextSegment joins the pieces of the segment that continues a chain, and returns it as a sealed
// file. Every caller gets the same bytes, provided that the gate was closed before extents were
// read. The chain must have mirrored rows; see mirrortable.End.
//
// If the pieces are damaged or incomplete, the error is a *DamageError.
func (r *Keyring) NextSegment(ctx context.Context, table mirrortable.Store, row *catalog.ChainRow, extents []mirrortable.Extent) ([]byte, error) {
	file, _, err := r.SegmentAfter(ctx, table, row, extents)
	if !errors.Is(err, ErrDamaged) {
		return file, err
	}
	// An absorb deletes pieces, which looks like damage.
	page, readErr := table.Read(ctx, mirrortable.Query{After: []mirrortable.Cursor{{Chain: row.Chain}}, Bytes: 1})
	if readErr != nil {
		return nil, readErr
	}
	if page.NextSeq[row.Chain] != row.NextSeq {
		return nil, ErrAbsorbed
	}
	return nil, err
}

// SegmentAfter is NextSegment for a row that may be ahead of the catalog's. It also returns the
// segment's extent. It takes pieces that were absorbed meanwhile for damage. With a *DamageError
// it returns the intact rows before the damage as a sealed file, if there are any.
func (r *Keyring) SegmentAfter(ctx context.Context, table mirrortable.Store, row *catalog.ChainRow, extents []mirrortable.Extent) ([]byte, mirrortable.Extent, error) {
	i := slices.IndexFunc(extents, func(e mirrortable.Extent) bool { return e.Prev == row.LastUUID && e.Base == row.NextSeq })
	var joined joinedSegment
	if i >= 0 {
		joined.Extent = extents[i]
		if err := r.join(ctx, table, &joined); err != nil {
			return nil, joined.Extent, err
		}
	}
	var file []byte
	complete := len(joined.file) > 0 && joined.next == joined.Next
	hasIntactRows := joined.next > row.NextSeq
	if complete || hasIntactRows {
		var err error
		if file, err = sealed(joined.file); err != nil {
			file, joined.next, joined.damage = nil, 0, err
		} else if complete {
			return file, joined.Extent, nil
		}
	}
	if joined.damage == nil {
		joined.damage = errors.New("a piece is missing")
	}
	return file, joined.Extent, &DamageError{
		Chain: row.Chain, From: max(row.NextSeq, joined.next), Next: mirrortable.End(row.NextSeq, extents), Cause: joined.damage,
	}
}

// ChainReader is the part of a catalog that Verify needs.
type ChainReader interface {
	Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error)
}

// Verify decodes a chain's mirrored rows as a takeover would, and returns the damage that would
// halt it, or nil. If the chain advances meanwhile it has an owner, and the result is nil.
func (r *Keyring) Verify(ctx context.Context, cat ChainReader, table mirrortable.Store, c segment.Chain) (*DamageError, error) {
	start, err := cat.Chain(ctx, c)
	if err != nil {
		return nil, err
	}
	err = r.decodeAfter(ctx, table, start)
	var damage *DamageError
	if !errors.As(err, &damage) {
		return nil, err
	}
	if row, err := cat.Chain(ctx, c); err != nil || row.LastUUID != start.LastUUID {
		return nil, err
	}
	return damage, nil
}

// decodeAfter joins each mirrored segment after a chain's row, and returns the first error.
func (r *Keyring) decodeAfter(ctx context.Context, table mirrortable.Store, row catalog.ChainRow) error {
	extents, err := table.Extents(ctx, row.Chain)
	if err != nil {
		return err
	}
	for mirrortable.End(row.NextSeq, extents) > row.NextSeq {
		_, e, err := r.SegmentAfter(ctx, table, &row, extents)
		if err != nil {
			return err
		}
		row.LastUUID, row.NextSeq = e.UUID, e.Next
	}
	return nil
}

// joinedSegment is the longest prefix of a segment file that its pieces provide.
type joinedSegment struct {
	mirrortable.Extent
	file   []byte
	next   segment.Seq // after the rows in file
	damage error       // of the first piece that could not be opened
}

func (r *Keyring) join(ctx context.Context, table mirrortable.Store, s *joinedSegment) error {
	after := mirrortable.Cursor{Chain: s.Chain, Base: s.Base, ID: s.ID}
	for int64(len(s.file)) < s.To {
		page, err := table.Read(ctx, mirrortable.Query{After: []mirrortable.Cursor{after}, Bytes: min(s.Stored, mirrortable.PageBytes)})
		if err != nil {
			return fmt.Errorf("read the mirrored rows of chain %s: %w", s.Chain, err)
		}
		for i := range page.Pieces {
			p := &page.Pieces[i]
			if p.UUID != s.UUID || p.To > s.To {
				return nil
			}
			if err := r.extend(ctx, s, p); err != nil {
				return err
			}
			after = p.Cursor()
		}
		if !page.More {
			break
		}
	}
	return nil
}

// extend skips a piece that is damaged or leaves a gap, since a later one may overlap it.
func (r *Keyring) extend(ctx context.Context, s *joinedSegment, p *mirrortable.Piece) error {
	have := int64(len(s.file))
	if p.From > have || p.To <= have {
		return nil
	}
	switch raw, err := r.Open(ctx, p); {
	case err == nil:
		s.file, s.next = append(s.file, raw[have-p.From:]...), p.Next
	case !errors.Is(err, ErrDamaged):
		return err
	case s.damage == nil:
		s.damage = err
	}
	return nil
}

// sealed verifies the frames of a segment file, and adds a Seal if it has none.
func sealed(file []byte) ([]byte, error) {
	scanner, err := segment.NewScanner(bytes.NewReader(file), int64(len(file)))
	var frame segment.Frame
	for err == nil {
		err = scanner.NextInto(&frame)
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	if scanner.Sealed() != nil {
		return file, nil
	}
	seal := segment.AppendSeal(nil, segment.Seal{Frames: scanner.Frames(), Next: scanner.NextSeq(), Digest: scanner.Digest()})
	return segment.AppendFrame(file, scanner.UUID(), int64(len(file)), segment.KindSeal, uint32(len(file)), seal)
}
