package check_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func unlistedKeys(t *testing.T, cat catalog.Catalog, classes objstore.Classes) (keys []string) {
	t.Helper()
	r, err := check.Fsck(t.Context(), cat, classes, check.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range r.Unlisted {
		keys = append(keys, o.Key)
	}
	if (r.Verdict == check.Unlisted) != (len(keys) > 0) {
		t.Errorf("the verdict is %s with the unlisted keys %q", r.Verdict, keys)
	}
	return keys
}

func TestUnlistedRecords(t *testing.T) {
	var hidden string
	x := tierOn(t, memstore.Options{}, func(d objstore.Driver) objstore.Driver {
		return faultstore.Omitting(d, func(_, key string) bool { return key == hidden })
	})
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	j := journal.New(x.Catalog, x.Classes)
	ok(j.WriteCheckpoint(t.Context()))
	ok(j.SaveChanges(t.Context()))
	// These numbers are far from the catalog's, so only the witness and a link name them.
	for number, record := range map[uint64]*journal.Record{9000: {Parts: 1}, 9001: {Parts: 1, After: []uint64{9000}}} {
		body, err := journal.Encode(record)
		ok(err)
		put(t, x.Store, segment.JournalKey(0, number, 0), body)
	}
	ok(witness.New(x.Catalog, x.Classes).Record(t.Context(), witness.Entry{Number: 9001}))
	chain := segment.Chain{Epoch: 1}
	put(t, x.Store, segment.ProducersKey(chain), []byte("producers"))
	for n := uint64(1); n <= 20; n++ {
		put(t, x.Store, segment.TrimKey(chain, n), []byte("trims"))
		ok(x.Catalog.AdvanceJournal(t.Context(), chain, n))
	}
	if keys := unlistedKeys(t, x.Catalog, x.Classes); len(keys) > 0 {
		t.Errorf("a complete listing omits %q", keys)
	}
	for hidden = range x.Mem.Dump() {
		if keys := unlistedKeys(t, x.Catalog, x.Classes); !slices.Equal(keys, []string{hidden}) {
			t.Errorf("without %s, the unlisted keys are %q", hidden, keys)
		}
	}
}

// busyBucket calls a function before and after each listing of the whole bucket.
type busyBucket struct {
	objstore.Driver
	before, after func()
}

func (b *busyBucket) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if prefix == "" && b.before != nil {
		b.before()
		defer b.after()
	}
	return b.Driver.List(ctx, prefix, startAfter, token, limit)
}

func TestRecordThatChangesMeanwhileIsNotUnlisted(t *testing.T) {
	key := segment.ProducersKey(segment.Chain{Epoch: 1})
	// Each pair of letters is what happens before and after one listing: a write, a delete or nothing.
	for _, script := range []string{".w..", ".wd.", ".w.d", ".wdw"} {
		b := &busyBucket{}
		x := tierOn(t, memstore.Options{}, func(d objstore.Driver) objstore.Driver {
			b.Driver = d
			return b
		})
		done := 0
		b.before = func() {
			switch done++; script[done-1] {
			case 'w':
				put(t, x.Store, key, []byte(strings.Repeat("x", done)))
			case 'd':
				if _, err := x.Store.Delete(t.Context(), []string{key}); err != nil {
					t.Error(err)
				}
			}
		}
		b.after = b.before
		if keys := unlistedKeys(t, x.Catalog, x.Classes); len(keys) > 0 || done != len(script) {
			t.Errorf("%s: %d steps ran, and the unlisted keys are %q", script, done, keys)
		}
	}
}
