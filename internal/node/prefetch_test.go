package node

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestEarlyResponsesAreUsedOnceAndOnlyAtStartup(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := newPrefetcher(ctx, memstore.New(memstore.Options{}), []getRequest{{"used", objstore.Whole}, {"unused", objstore.Whole}})
	p.running.Wait()
	store, err := objstore.New(p, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"used", "unused"} {
		if _, err := store.PutOnce(ctx, key, []byte("new"), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := store.ReadAll(ctx, "used", 10); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("the first read returned %v, want the early response", err)
	}
	if _, _, err := store.ReadAll(ctx, "used", 10); err != nil {
		t.Errorf("the second read: %v", err)
	}
	p.discard()
	if _, _, err := store.ReadAll(ctx, "unused", 10); err != nil {
		t.Errorf("a read after startup: %v", err)
	}
}
