package journal

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tierWith(t *testing.T, pick func(faultstore.Call) faultstore.Fault) *tiertest.Tier {
	return tiertest.New(t, func(d objstore.Driver) objstore.Driver { return faultstore.Wrap(d, pick) })
}

func TestBatchIsOneEntry(t *testing.T) {
	requests := 0
	x := tierWith(t, func(faultstore.Call) faultstore.Fault { requests++; return faultstore.Fault{} })
	var writes []tiertest.Write
	for i := range 300 {
		writes = append(writes, tiertest.Write{Stream: fmt.Sprint(i), Rows: 1})
	}
	x.Slot(writes...)
	cat := New(x.Catalog, x.Classes).Catalog()
	requests = 0
	err := Batch(t.Context(), func(ctx context.Context) error {
		for _, w := range writes {
			_, err := cat.DeleteStream(ctx, w.Stream)
			ok(t, err)
		}
		return errors.ErrUnsupported
	})
	if !errors.Is(err, errors.ErrUnsupported) || requests > 6 {
		t.Errorf("%d requests, error %v", requests, err)
	}
	body, _, err := x.Store.ReadAll(t.Context(), x.Keys(segment.KeyJournal)[0], MaxRecordBytes)
	ok(t, err)
	r, err := Decode(body)
	if ok(t, err); len(r.Streams) != len(writes) {
		t.Errorf("%d streams were recorded", len(r.Streams))
	}
}

func TestRecordingDeletesCostsAFixedNumberOfQueries(t *testing.T) {
	queriesFor := func(streams int) (queries int) {
		x := tierWith(t, func(faultstore.Call) faultstore.Fault { return faultstore.Fault{} })
		cat := New(verbs.Around(x.Catalog, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			queries++
			return do(ctx)
		}), x.Classes).Catalog()
		deleted := make([]catalog.Stream, streams)
		for i := range deleted {
			deleted[i].Name = fmt.Sprint(i)
		}
		ok(t, Batch(t.Context(), func(ctx context.Context) error { return stranded.RecordDeletes(ctx, cat, deleted) }))
		return queries
	}
	if few, many := queriesFor(50), queriesFor(1000); few != many {
		t.Errorf("%d queries for 50 streams, and %d for 1,000", few, many)
	}
}

// forgetful reports a delete and does not keep it, like a primary that fails over.
type forgetful struct{ catalog.Catalog }

func (f forgetful) DeleteStream(ctx context.Context, name string) (catalog.Stream, error) {
	s, err := f.Stream(ctx, name)
	return catalog.DeleteStream(s), err
}

func TestUnrecordedDeleteFails(t *testing.T) {
	denied := false
	x := tierWith(t, func(c faultstore.Call) (f faultstore.Fault) {
		if k, err := segment.ParseKey(c.Key); err == nil && denied && k.Kind == segment.KeyJournal {
			f = faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrDenied}
		}
		return f
	})
	x.Slot(tiertest.Write{Stream: "a", Rows: 1})
	if _, err := New(forgetful{x.Catalog}, x.Classes).Catalog().DeleteStream(t.Context(), "a"); !errors.Is(err, catalog.ErrAmbiguous) {
		t.Errorf("lost commit: %v", err)
	}
	denied = true
	if _, err := New(x.Catalog, x.Classes).Catalog().DeleteStream(t.Context(), "a"); !errors.Is(err, objstore.ErrDenied) || !strings.Contains(err.Error(), "are deleted") {
		t.Errorf("denied write: %v", err)
	}
}

func TestJournalIsBoundedAndFreeWhenIdle(t *testing.T) {
	requests := 0
	x := tierWith(t, func(faultstore.Call) faultstore.Fault { requests++; return faultstore.Fault{} })
	j := New(x.Catalog, x.Classes)
	day := func() {
		x.Clock.Advance(24 * time.Hour)
		ok(t, j.Maintain(t.Context()))
	}
	for range 5 {
		x.Slot(tiertest.Write{Stream: "a", Rows: 1})
		_, err := j.Catalog().DeleteStream(t.Context(), "a")
		ok(t, err)
		day()
	}
	day()
	requests = 0
	if day(); requests != 0 {
		t.Errorf("%d requests while idle", requests)
	}
	if keys := x.Keys(segment.KeyJournal); len(keys) != 3 {
		t.Errorf("records %v, want two checkpoints and the entry between them", keys)
	}
}

func TestChangesAreJournaledDespiteAnUnreadableLane(t *testing.T) {
	x := tierWith(t, func(faultstore.Call) faultstore.Fault { return faultstore.Fault{} })
	j := New(x.Catalog, x.Classes)
	ok(t, j.Maintain(t.Context()))
	before := len(x.Keys(segment.KeyJournal))
	_, err := x.Catalog.UpdateState(t.Context(),
		catalog.StateChange{Key: txn.HeadKeys + "3", Value: []byte("{")}, catalog.StateChange{Key: statetable.Cursors + "c", Value: []byte("{}")})
	ok(t, err)
	for range 2 {
		err := j.Maintain(t.Context())
		if added := len(x.Keys(segment.KeyJournal)) - before; added != 1 || !errors.Is(err, txn.ErrUnreadable) {
			t.Errorf("%d new records, want 1; the error is %v", added, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"version":1,"spans":[{"stream":"a","chain":{"Epoch":1},"first":1,"last":2,"rows":2}],"parts":1}`))
	f.Add([]byte(`{"version":2}`))
	z := gzip.NewWriter(nil)
	f.Fuzz(func(t *testing.T, text []byte) {
		var compressed bytes.Buffer
		z.Reset(&compressed)
		_, err := z.Write(text)
		ok(t, errors.Join(err, z.Close()))
		for _, body := range [][]byte{text, compressed.Bytes()} {
			if _, err := Decode(body); err != nil && !errors.Is(err, ErrNewer) && !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("error of an unknown kind: %v", err)
			}
		}
		if _, err := Decode(compressed.Bytes()[:compressed.Len()-1]); err == nil {
			t.Error("a truncated record was accepted")
		}
	})
}

func TestStaleCatalogDoesNotStartAJournal(t *testing.T) {
	x := tierWith(t, func(faultstore.Call) faultstore.Fault { return faultstore.Fault{} })
	x.Slot(tiertest.Write{Stream: "a", Rows: 1})
	rows, err := x.Catalog.Chains(t.Context())
	ok(t, err)
	r := rows[0]
	head, err := segment.EncodeHead(&segment.Head{
		Epoch: r.Epoch, Shard: r.Shard, Term: r.Term + 1, AbsorbedEnd: r.AbsorbedEnd, NextSeq: r.NextSeq, Condemned: r.Condemned, Trimmed: r.Trimmed,
	})
	ok(t, err)
	x.Put(segment.HeadKey(r.Chain), head)
	err = New(x.Catalog, x.Classes).Maintain(t.Context())
	if keys := x.Keys(segment.KeyJournal); !errors.Is(err, catalog.ErrRolledBack) || len(keys) > 0 {
		t.Errorf("records %v, error %v", keys, err)
	}
}
