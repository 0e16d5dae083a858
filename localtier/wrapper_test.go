package localtier

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/originals"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/segment"
)

func TestChecksSurviveAWrapper(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, 1), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(w.open("a").Close(ctx)) // the bucket now has a witness
	a := w.open("a", func(o *Options) { o.Catalog = struct{ catalog.Catalog }{w.cat} })
	w.slots(a, 3)
	w.keepRows(1)
	rule := catalog.StateChange{Key: catalog.PrefixRulesKey, Value: fmt.Appendf(nil, `{"s":%d}`, 24*time.Hour)}
	_, err := w.cat.UpdateState(ctx, rule)
	must(err)
	if _, err := a.Retain(ctx); w.chain(0).WatermarkSeq != 0 || err != nil {
		t.Errorf("protected rows expired up to %d (%v)", w.chain(0).WatermarkSeq, err)
	}

	s := a.shard(0)
	finder := originals.NewFinder(s.newEnv(), withoutLocalRows{s}, s.producers)
	retry := producers.Attempt{Stream: "s", Rows: []segment.Row{{Payload: []byte("other")}}}
	if same, err := finder.SameRows(ctx, retry, 1, segment.Producer{First: 1, Last: 1}); same || err != nil {
		t.Errorf("a retry with other rows counts as equal: %t (%v)", same, err)
	}

	_, err = a.CreateConsumer(ctx, 0, "c", 0)
	must(err)
	_, err = w.cat.TrimStream(ctx, "s", segment.Pos{Epoch: 1, Seq: 3})
	must(err)
	rows, err := a.Pull(ctx, 0, "c", 10)
	if err != nil || len(rows) != 1 {
		t.Errorf("pulled %d rows (%v)", len(rows), err)
	}
	must(a.Close(ctx))
}

// withoutLocalRows makes a comparison read the bucket.
type withoutLocalRows struct{ originals.Shard }

func (withoutLocalRows) ReadRows(context.Context, string, segment.Seq, segment.Seq, func(segment.Row)) (bool, error) {
	return false, nil
}
