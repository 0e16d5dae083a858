package auditor_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// beforeGet calls a function before each download of one object.
type beforeGet struct {
	objstore.Driver
	key  string
	call func()
}

func (d beforeGet) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if key == d.key {
		d.call()
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func TestNoSlotIsRegisteredInACatalogThatIsBehindTheHead(t *testing.T) {
	x := newTier(t)
	x.Slot(audittest.Write{Stream: "s", Rows: 1, Size: 10})
	x.PublishOnly(audittest.Write{Stream: "s", Rows: 1, Size: 10}) // a frozen writer's, at the key of a deleted slot
	head, err := segment.EncodeHead(&segment.Head{
		Epoch: x.Chain.Epoch, Shard: x.Chain.Shard, Term: 2, AbsorbedEnd: 9, NextSeq: 9, LastUUID: segment.UUID{1}, Condemned: 8, Trimmed: 8, Nonce: "n",
	})
	x.Must(err)
	// The head appears after the auditor's first check, as if the catalog were rolled back then.
	store := x.Open(beforeGet{x.Mem, segment.SlotKey(x.Chain, 2), sync.OnceFunc(func() {
		_, err := x.Mem.Put(t.Context(), segment.HeadKey(x.Chain), bytes.NewReader(head), int64(len(head)), objstore.PutOptions{})
		x.Must(err)
	})})
	defer func() { // the final fsck would report it
		_, err := x.Store.Delete(t.Context(), []string{segment.HeadKey(x.Chain)})
		x.Must(err)
	}()
	x.Clock.Advance(audittest.OwnerLease + time.Second)
	a := x.AuditorOn("a", auditor.Config{Duties: []string{string(catalog.DutyAbsorbCheck)}}, store, x.DB)
	if _, err := a.Once(t.Context(), auditor.OnceOptions{}); !errors.Is(err, catalog.ErrRolledBack) {
		t.Errorf("got %v, want a rollback", err)
	}
	if row, err := x.DB.Chain(t.Context(), x.Chain); err != nil || row.AbsorbedEnd != 2 {
		t.Errorf("the chain ends at slot %d, want 2: %v", row.AbsorbedEnd, err)
	}
}
