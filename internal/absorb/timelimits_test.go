package absorb

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

type slowReplica struct {
	objstore.Driver
	until time.Time
}

func (r slowReplica) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := wakeup.Sleep(ctx, time.Until(r.until)); err != nil {
		return objstore.Info{}, err
	}
	return r.Driver.Head(ctx, key)
}

func TestTimeLimitOfACopyToAReplica(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		w, replica := newWorld(t, nil), memstore.New(memstore.Options{})
		w.b.Set, w.b.Owed = append(w.b.Set, newStore(t, slowReplica{replica, time.Now().Add(c.Takes)})), NewOwed()
		const key = "slot"
		if _, err := w.b.Set.First().PutOnce(t.Context(), key, []byte("rows"), nil); err != nil {
			t.Fatal(err)
		}
		if err := Copies(t.Context(), w.cat, w.b, key); err != nil {
			t.Fatal(err)
		}
		_, err := replica.Head(t.Context(), key)
		copied, pending := err == nil, w.b.Owed.Len() == 1
		if copied == pending {
			t.Errorf("copied: %t, pending: %t", copied, pending)
		}
		return copied
	})
}
