package cleaner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// backdateMoved gives the time of a cleaning to the objects that seem too new to hold uncleaned rows, but
// may have been copied from another bucket. A move or a restore writes the deployment ID object after them.
func backdateMoved(ctx context.Context, store *objstore.Store, objects []objstore.Info, cleaned time.Time, window time.Duration) error {
	seemsNew := func(o objstore.Info) bool { return o.Modified.Sub(cleaned) > window }
	if !slices.ContainsFunc(objects, seemsNew) {
		return nil
	}
	stamp, err := store.Head(ctx, segment.StampKey())
	if errors.Is(err, objstore.ErrNotFound) {
		return nil // no move has finished here
	}
	if err != nil {
		return err
	}
	filled := stamp.Modified.Add(time.Second) // a HEAD reports whole seconds
	for i, o := range objects {
		if seemsNew(o) && o.Modified.Before(filled) {
			objects[i].Modified = cleaned
		}
	}
	return nil
}
