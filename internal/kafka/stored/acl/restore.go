package acl

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Restored is what a rebuild must report about the users and ACLs.
type Restored struct {
	// Suspended is Stored.Suspended. It can stem from an earlier rebuild.
	Suspended bool
	// Partial means that only some records of a change were recovered.
	Partial bool
}

// Restore rewrites the index among the state records that a rebuild has recovered, so that it matches
// the pages. It suspends all principals if an acknowledged change may be missing.
func Restore(state map[string][]byte, mayLackChanges bool) Restored {
	found, err := decodeIndex(state[IndexKey])
	next := found.next()
	for i := range pageCount {
		next.Digests[i] = digest(state[pageKey(i)])
	}
	if state[IndexKey] == nil && next.Digests == found.Digests {
		return Restored{} // the deployment has no users or ACLs
	}
	next.Suspended = found.Suspended || mayLackChanges || err != nil
	state[IndexKey] = next.encode()
	return Restored{Suspended: next.Suspended, Partial: next.Digests != found.Digests}
}

// EndSuspension returns the changes that admit principals again. There are none without users or ACLs.
func EndSuspension(ctx context.Context, state catalog.StateStore) ([]catalog.StateChange, error) {
	found, err := statetable.GetStates(ctx, state, []string{IndexKey})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	x, err := decodeIndex(found[IndexKey].Value)
	if err != nil {
		return nil, err
	}
	x.Suspended = false
	return []catalog.StateChange{{Key: IndexKey, Value: x.next().encode(), Expect: found[IndexKey].Version}}, nil
}
