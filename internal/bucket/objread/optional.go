package objread

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/objstore"
)

// Optional looks in replicas for slots that normally do not exist: those after a chain's end, and
// condemned ones. Waiting for a replica there would turn its outage into one of the deployment.
// It must not be used for a slot with live rows. It is safe for concurrent use.
type Optional struct {
	Patience time.Duration // for each read

	unreachable sync.Map // the replicas that are not asked again
}

// Read returns the result of read, or objstore.ErrNotFound if the replica is unreachable.
func (o *Optional) Read(ctx context.Context, replica *objstore.Store, read func(context.Context) error) error {
	if _, skip := o.unreachable.Load(replica); skip {
		return objstore.ErrNotFound
	}
	ctx, cancel := context.WithTimeout(ctx, o.Patience)
	defer cancel()
	if err := read(ctx); StateOf(err) != Unreachable {
		return err
	}
	o.unreachable.Store(replica, true)
	return objstore.ErrNotFound
}
