package streamops

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// registerLastUploads absorbs what an owner uploaded just before it stopped, up to the forced
// delete's term. Whoever did so later could not tell without that owner's disk that the rows
// preceded the delete. It leaves fences and invalid slots to owners.
func registerLastUploads(ctx context.Context, cat absorb.Catalog, classes objstore.Classes, class segment.Class, f *stranded.Forced) error {
	set, err := classes.Set(string(class))
	if err != nil {
		return err
	}
	bucket := absorb.Bucket{Set: set, Class: class}
	row, err := cat.Chain(ctx, f.Chain())
	if err != nil || row.Closed {
		return err
	}
	for id := row.AbsorbedEnd; ; id++ {
		slot, err := absorb.Read(ctx, bucket, row.Chain, id)
		if err == nil {
			if slot.Footer.Slot.Fence || slot.Footer.Slot.Term > f.Term {
				return nil
			}
			_, err = absorb.Commit(ctx, cat, bucket, slot, absorb.Caller{})
		}
		if _, invalid := errors.AsType[*absorb.Finding](err); invalid || errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
