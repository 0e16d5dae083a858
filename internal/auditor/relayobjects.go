package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// relayTask is the sweep duty's deletion of relay objects. It has no marker.
const relayTask = "relay"

// expireRelayObjects records its failure as a task of its own. Failing the sweep's marker instead
// would list every bucket in full on each retry.
func (a *Auditor) expireRelayObjects(ctx context.Context) int {
	if !a.relay.Due() {
		return 0
	}
	deleted, err := a.relay.RunOnce(ctx)
	a.ledger.count(string(catalog.DutySweep), "relay objects deleted", deleted)
	switch {
	case err == nil:
		a.clear(catalog.DutySweep, relayTask)
	case ctx.Err() == nil:
		a.fail(catalog.DutySweep, relayTask, err)
		a.Logger.Warn("could not delete expired relay objects", "error", err)
	}
	return deleted
}

// storeTime rewrites the witness and returns its timestamp.
func (a *Auditor) storeTime(ctx context.Context) (time.Time, error) {
	if err := a.checkWith(ctx, a.witness.Advance); err != nil {
		return time.Time{}, err
	}
	return a.witness.Written(ctx)
}

// deleteRelayObjects checks the clocks and the deployment ID before each request. It does not
// advance the witness, because no catalog refers to a relay object.
func (a *Auditor) deleteRelayObjects(ctx context.Context, class segment.Class, store *objstore.Store, keys []string) (deleted int, _ error) {
	if err := a.guard.still(ctx); err != nil {
		return 0, err
	}
	if err := a.guard.belongs(ctx); err != nil {
		return 0, err
	}
	results, err := store.Delete(ctx, keys)
	for _, r := range results {
		if r.Err == nil {
			deleted++
		}
		err = cmp.Or(err, r.Err)
	}
	if errors.Is(err, objstore.ErrDenied) {
		err = fmt.Errorf("allow deleting objects under %s in %s (on S3, s3:DeleteObject, as in deploy/iam/auditor.json): %w", relayobject.Prefix, store.Name(), err)
	}
	return deleted, err
}
