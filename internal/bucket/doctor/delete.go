package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/objstore"
)

// present is how many of the keys of the bulk delete stand.
const present = 3

func deleteChecks() []check {
	return []check{
		{
			name: "abort-twice", required: true, needs: []string{actPut, actAbort}, run: abortTwice,
			proves: "aborting an upload is idempotent and prevents its completion",
			breaks: "an aborted upload could still create an object",
		},
		{
			name: "bulk-delete", required: true, needs: []string{actPut, actGet, actDelete}, run: bulkDelete,
			proves: "a bulk delete accepts a full batch, including absent keys, and reports each result",
			breaks: "objects reported as deleted could remain, untracked and billed",
		},
		{
			name: "delete-visible", required: true, needs: []string{actPut, actGet, actDelete}, run: deleteVisible,
			proves: "reads immediately reflect deleting and recreating a key",
			breaks: "a cache could serve deleted data to readers",
		},
	}
}

func abortTwice(ctx context.Context, t *trial) error {
	key := t.key("key")
	id, parts, err := t.upload(ctx, key, []byte("dead"), nil)
	if err != nil {
		return err
	}
	for range 2 {
		if err := t.d.Abort(ctx, key, id); err != nil {
			return err
		}
	}
	_, err = t.d.Complete(ctx, key, id, parts, once)
	switch {
	case err == nil:
		return lies("an aborted upload was completed")
	case errors.Is(err, objstore.ErrDenied), errors.Is(err, objstore.ErrUnavailable), errors.Is(err, objstore.ErrAmbiguous):
		return err
	}
	return nil // refused, in whatever words
}

func bulkDelete(ctx context.Context, t *trial) error {
	n := max(t.d.Capabilities().MaxDeleteSet, present)
	t.detail = fmt.Sprintf("%d keys in one call", n)
	if t.settings.settings.Versioning != "" {
		n = 2 * present
		t.detail = fmt.Sprintf("only %d keys: a versioned bucket keeps a marker for each, the absent ones too", n)
	}
	keys := make([]string, n)
	for i := range keys {
		keys[i] = t.key(fmt.Sprintf("%04d", i))
		if i < present {
			if _, err := t.make(ctx, keys[i], tenBytes); err != nil {
				return err
			}
		}
	}
	results, err := t.d.Delete(ctx, keys)
	if err != nil {
		return err
	}
	if len(results) != n {
		return lies("a delete of %d keys returned %d results", n, len(results))
	}
	for i, r := range results {
		if r.Key != keys[i] {
			return lies("a delete returned results for keys that were not requested")
		}
		if r.Err != nil {
			return fmt.Errorf("of %d keys: %w", n, r.Err)
		}
	}
	for _, key := range keys[:present] {
		_, err := t.d.Head(ctx, key)
		if err := refusedAs(err, objstore.ErrNotFound, "a key that was reported as deleted still exists"); err != nil {
			return err
		}
	}
	return nil
}

func deleteVisible(ctx context.Context, t *trial) error {
	key, second := t.key("key"), []byte("second, and longer")
	if _, err := t.make(ctx, key, []byte("first")); err != nil {
		return err
	}
	if err := t.holds(ctx, key, []byte("first"), "a read does not return what was just written"); err != nil {
		return err
	}
	if err := t.remove(ctx, key); err != nil {
		return err
	}
	_, _, err := t.read(ctx, key, objstore.Whole, "")
	if err := refusedAs(err, objstore.ErrNotFound, "a deleted object can still be read"); err != nil {
		return err
	}
	if _, err := t.make(ctx, key, second); err != nil {
		return err
	}
	return t.holds(ctx, key, second, "a deleted and recreated key returns its old contents")
}
