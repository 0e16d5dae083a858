package localtier

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// narrowCatalog has only the methods of the first release's interface.
type narrowCatalog struct{ Catalog }

// opaqueCatalog also hides the catalog that it wraps.
type opaqueCatalog struct{ Catalog }

func (o opaqueCatalog) Now(context.Context) (time.Time, error) {
	return o.Catalog.Now(context.Background())
}

func TestChecksSurviveAWrapper(t *testing.T) {
	t.Parallel()
	for _, opaque := range []bool{false, true} {
		w, ctx := newWorld(t, 1), t.Context()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(w.open("a").Close(ctx)) // the bucket now has a witness
		a := w.open("a", func(o *Options) {
			if o.Catalog = (narrowCatalog{w.cat}); opaque {
				o.Catalog = opaqueCatalog{w.cat}
			}
		})
		w.slots(a, 3)
		w.keepRows(1)
		rule := catalog.StateChange{Key: catalog.PrefixRulesKey, Value: fmt.Appendf(nil, `{"s":%d}`, 24*time.Hour)}
		_, err := catalog.StateOf(w.cat).UpdateState(ctx, rule)
		must(err)
		if _, err := a.Retain(ctx); w.chain(0).WatermarkSeq != 0 || errors.Is(err, catalog.ErrNoState) != opaque {
			t.Errorf("opaque %t: protected rows expired up to %d (%v)", opaque, w.chain(0).WatermarkSeq, err)
		}

		retry := comparison{q: &request{stream: "s", rows: []segment.Row{{Payload: []byte("other")}}}, last: segment.Producer{First: 1, Last: 1}, from: 1}
		if err := a.shard(0).compareShared(ctx, 1, &retry); retry.same() || errors.Is(err, ErrInvalid) != opaque {
			t.Errorf("opaque %t: a retry with other rows counts as equal: %t (%v)", opaque, retry.same(), err)
		}

		_, err = a.CreateConsumer(ctx, 0, "c", 0)
		must(err)
		_, err = w.cat.TrimStream(ctx, "s", segment.Pos{Epoch: 1, Seq: 3})
		must(err)
		rows, err := a.Pull(ctx, 0, "c", 10)
		if opaque && !errors.Is(err, ErrInvalid) || !opaque && (err != nil || len(rows) != 1) {
			t.Errorf("opaque %t: pulled %d rows (%v)", opaque, len(rows), err)
		}
		must(a.Close(ctx))
	}
}
