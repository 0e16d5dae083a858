package journal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// A request can fail between its commit and its entry. Its retry, possibly in another process, then
// finds nothing left to change, but must not succeed without the entry. So the commit also stores
// the keys that it wrote in a pending record, which is deleted after the entry.
const (
	pendingPrefix = statetable.Journal + "pending/"
	keySeparator  = "\x00"
	keysPerRecord = catalog.MaxStateValue / (catalog.MaxStateKey + len(keySeparator))

	// MaxResumable is how many records one transaction may change in BatchResumable.
	MaxResumable = catalog.MaxPage - catalog.MaxPage/keysPerRecord - 1
)

// BatchResumable is Batch for state changes that Resume must find if the entry fails. Inside another
// batch, it makes the rest of that one resumable too.
func BatchResumable(ctx context.Context, fn func(context.Context) error) error {
	return Batch(ctx, func(ctx context.Context) error {
		batchOf(ctx).resumable.Store(true)
		return fn(ctx)
	})
}

// Resume adds to the context's batch every resumable transaction that may have no entry and that
// wrote a matching key. If there is none, it makes one query and no bucket request.
func Resume(ctx context.Context, state catalog.StateStore, matches func(key string) bool) error {
	return Batch(ctx, func(ctx context.Context) error {
		pending, err := catalog.AllState(ctx, state, pendingPrefix)
		if err != nil {
			return err
		}
		for i := range pending {
			if keys := strings.Split(string(pending[i].Value), keySeparator); slices.ContainsFunc(keys, matches) {
				if err := batchOf(ctx).resume(ctx, state, &pending[i], keys); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (b *batch) resume(ctx context.Context, state catalog.StateStore, pending *catalog.StateRecord, keys []string) error {
	b.mu.Lock()
	keys = slices.DeleteFunc(keys, func(key string) bool { _, noted := b.state[key]; return noted })
	b.mu.Unlock()
	j := state.Journal()
	if j == nil {
		return fmt.Errorf("%w: an earlier change is not in the recovery journal, and this process cannot write it; retry after an auditor has run", catalog.ErrUnavailable)
	}
	for _, key := range keys {
		if err := j.RecordState(ctx, key); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pending[pending.Key] = pending.Version
	return nil
}

// RecordState adds a record, or its absence, to the context's batch as if that had written it.
func (j *Journal) RecordState(ctx context.Context, key string) error {
	read := func() (catalog.StateRecord, error) {
		r, err := j.cat.GetState(ctx, key)
		if errors.Is(err, catalog.ErrNotFound) {
			return catalog.StateRecord{}, nil
		}
		return r, err
	}
	_, err := change(ctx, j, read, func(b *batch, r catalog.StateRecord) { b.state[key] = r.Version })
	return err
}

// pendingRecords names each record after its keys, so that repeated failures add no records.
func pendingRecords(changes []catalog.StateChange) (records []catalog.StateChange) {
	var keys []string
	for i := range changes {
		if statetable.IsJournaled(changes[i].Key) {
			keys = append(keys, changes[i].Key)
		}
	}
	for part := range slices.Chunk(keys, keysPerRecord) {
		value := []byte(strings.Join(part, keySeparator))
		key := fmt.Sprintf("%s@%016x", pendingPrefix, xxhash.Sum64(value))
		records = append(records, catalog.StateChange{Key: key, Value: value, Expect: catalog.AnyVersion})
	}
	return records
}

// resumeAbandoned completes the requests that nobody has retried, so that their records do not pile up.
func (j *Journal) resumeAbandoned(ctx context.Context) error {
	return Resume(ctx, j.Catalog(), func(string) bool { return true })
}

// clearPending follows the entry. It keeps a record that a later transaction has written again.
func (b *batch) clearPending(ctx context.Context) {
	for _, key := range slices.Sorted(maps.Keys(b.pending)) {
		_, err := b.journal.cat.UpdateState(ctx, catalog.StateChange{Key: key, Expect: b.pending[key], Delete: true})
		if err != nil && !errors.Is(err, catalog.ErrConflict) {
			return // a record that remains only costs another entry
		}
	}
}
