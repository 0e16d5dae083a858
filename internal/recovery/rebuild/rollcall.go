package rebuild

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// An idle deployment writes nothing, and a rebuild may not know its catalog. So the rebuild stores a
// temporary object, and an auditor with a working catalog responds by deleting it.
const (
	rollCallKey = segment.DoctorPrefix + "rebuild/roll-call"
	// rollCallEvery must be shorter than watchTime. Each check costs one HEAD.
	rollCallEvery = 10 * time.Second
)

// RespondToRollCalls lets a rebuild find this process for as long as checkCatalog passes. It returns when ctx ends.
func RespondToRollCalls(ctx context.Context, classes objstore.Classes, checkCatalog func(context.Context) error) {
	store := classes[string(segment.ClassStandard)].First()
	wakeup.Poll{Every: rollCallEvery, FixedRate: true}.Run(ctx, func(ctx context.Context) error {
		if _, err := store.Head(ctx, rollCallKey); err != nil {
			return err
		}
		if err := checkCatalog(ctx); err != nil {
			return err
		}
		_, err := store.Delete(ctx, []string{rollCallKey})
		return err
	})
}

// rollCall is a roll call that a rebuild has started.
type rollCall struct{ store *objstore.Store }

func startRollCall(ctx context.Context, store *objstore.Store) (rollCall, error) {
	_, err := store.PutOnce(ctx, rollCallKey, []byte("A rebuild is looking for running auditors.\n"), nil)
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return rollCall{}, err
	}
	return rollCall{store}, nil
}

func (c rollCall) responded(ctx context.Context) (bool, error) {
	_, err := c.store.Head(ctx, rollCallKey)
	if errors.Is(err, objstore.ErrNotFound) {
		return true, nil
	}
	return false, err
}

func (c rollCall) end(ctx context.Context) {
	_, _ = c.store.Delete(ctx, []string{rollCallKey}) // otherwise the next auditor deletes it
}
