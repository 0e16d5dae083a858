package absorb

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Standing is a slot as it stands in the first bucket of its set.
type Standing struct {
	Key    string
	Info   objstore.Info
	Footer *segment.Footer
}

// Read reads the footer of the slot at a position and checks that it belongs
// there. objstore.ErrNotFound: nothing stands there. *Finding: what stands there was read
// in full, twice, and is no slot of this position. Anything else: not known.
func Read(ctx context.Context, b Bucket, c segment.Chain, id segment.ID) (Standing, error) {
	s := Standing{Key: segment.SlotKey(c, id)}
	err := objread.Confirm(func() error {
		tail, err := objread.Footer(ctx, b.Set.First(), objread.Object{Key: s.Key, Identity: objread.SlotAt(c, id)})
		s.Footer, s.Info = tail.Footer, tail.Info
		if err != nil {
			return segment.InFile(err, s.Key, id)
		}
		return checkMeta(s, id)
	})
	if segment.IsStructural(err) {
		return s, &Finding{Chain: c, ID: id, Key: s.Key, Size: s.Info.Size, Meta: s.Info.Meta, Footer: s.Footer, Err: err}
	}
	if err != nil {
		return s, fmt.Errorf("read the tail of %s: %w", s.Key, err)
	}
	return s, nil
}

// checkMeta compares a slot's footer with its metadata.
func checkMeta(s Standing, id segment.ID) error {
	f := s.Footer
	misplaced := func(format string, args ...any) error {
		return &segment.CorruptionError{File: s.Key, Segment: id, Offset: s.Info.Size, Reason: fmt.Sprintf(format, args...)}
	}
	meta, err := segment.ParseMeta(s.Info.Meta)
	if err != nil {
		return misplaced("its metadata does not name a segment: %v", err)
	}
	if meta.UUID != f.Slot.UUID || meta.Digest != f.Slot.Digest || meta.Length != f.Slot.Length {
		return misplaced("metadata names segment %s, the footer %s", meta.UUID, f.Slot.UUID)
	}
	return nil
}
