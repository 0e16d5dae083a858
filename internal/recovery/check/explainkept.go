package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
)

// keptChunks verifies the live chunks of a kept slot, because a corrupt one does not show in the footer.
func (x *Explainer) keptChunks(ctx context.Context, f *KeyFacts) error {
	if !f.kept {
		return nil
	}
	refs, err := x.Catalog.Liveness(ctx, f.Key)
	if err != nil {
		return err
	}
	refs = slices.DeleteFunc(refs, func(r catalog.LiveRef) bool { return r.Dead(r.LiveFrom) })
	for i := range f.Copies {
		c := &f.Copies[i]
		if !c.Exists || c.Broken != "" || c.Unread != "" {
			continue
		}
		set := x.Classes[c.Class]
		c.verifyChunks(ctx, set[slices.IndexFunc(set, func(s *objstore.Store) bool { return s.Name() == c.Bucket })], refs)
	}
	return ctx.Err()
}

// verifyChunks records the first chunk that is corrupt or cannot be read.
func (c *Copy) verifyChunks(ctx context.Context, store *objstore.Store, refs []catalog.LiveRef) {
	for i := range refs {
		ref := &refs[i]
		stored, _, err := store.ReadRange(ctx, ref.Key, ref.Offset, ref.Stored)
		if err != nil && !errors.Is(err, objstore.ErrRange) {
			c.Unread = err.Error()
			return
		}
		if xxhash.Sum64(stored) != ref.Sum {
			c.Broken = fmt.Sprintf("the chunk of stream %q at byte %d does not match its checksum", ref.Stream, ref.Offset)
			return
		}
	}
}
