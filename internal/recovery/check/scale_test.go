package check_test

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func oneRowEach(streams int) []tiertest.Write {
	writes := make([]tiertest.Write, streams)
	for i := range writes {
		writes[i] = tiertest.Write{Stream: fmt.Sprint("s", i), Rows: 1, Size: 20}
	}
	return writes
}

type countedPages struct {
	catalog.Catalog
	pages int
}

func (c *countedPages) RefsByKey(ctx context.Context, after *catalog.Ref, limit int) ([]catalog.LiveRef, error) {
	c.pages++
	return c.Catalog.RefsByKey(ctx, after, limit)
}

func TestLargeObjectIsNotPagedToItsEnd(t *testing.T) {
	x := tiertest.New(t, nil)
	x.Slot(oneRowEach(1300)...)
	x.Slot(oneRowEach(3)...)
	cat := &countedPages{Catalog: x.Catalog}
	r, err := check.Fsck(t.Context(), cat, x.Classes, check.Config{Page: 100})
	if err != nil || r.Verdict != check.Clean || r.Refs != 1303 || r.Footers != 2 || cat.pages != 11 {
		t.Fatalf("%d pages, report %+v, error %v", cat.pages, r, err)
	}
}

func TestCopyIsVerifiedOnceForAllStreams(t *testing.T) {
	x, _, second, _ := twoBuckets(t)
	key := x.Slot(oneRowEach(100)...)
	put(t, second, key, x.Mem.Dump()[key])
	x.Mem.Tamper(key, func(body []byte) []byte { return flip(body, len(body)-1) })
	r, err := check.Fsck(t.Context(), x.Catalog, x.Classes, check.Config{})
	if err != nil || r.DamageTotal != 0 || r.RottenTotal != 1 || r.Rotten[0].SoundIn == "" {
		t.Fatalf("report %+v, error %v", r, err)
	}
	if gets := second.Counters().Requests[objstore.OpGet]; gets > 10 {
		t.Errorf("%d GETs to the second bucket", gets)
	}
}

// blockedChunks blocks the GET that follows the footer's until release is closed.
type blockedChunks struct {
	objstore.Driver
	gets    map[string]*atomic.Int64 // by key
	waiting atomic.Int64
	release chan struct{}
}

func (d *blockedChunks) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if gets := d.gets[key]; gets != nil && gets.Add(1) == 2 {
		d.waiting.Add(1)
		<-d.release
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func TestDeepChecksSmallObjectsConcurrently(t *testing.T) {
	segment.KeepCoders(16) // shared coders must be created outside the bubble
	synctest.Test(t, func(t *testing.T) {
		d := &blockedChunks{release: make(chan struct{})}
		x := tiertest.New(t, func(inner objstore.Driver) objstore.Driver {
			d.Driver = inner
			return d
		})
		slots := map[string]*atomic.Int64{}
		for range 20 {
			slots[x.Slot(oneRowEach(1)...)] = new(atomic.Int64)
		}
		d.gets = slots
		go func() {
			synctest.Wait()
			if got := d.waiting.Load(); got != 16 {
				t.Errorf("%d objects verified at once, want 16", got)
			}
			close(d.release)
		}()
		if r, err := check.Fsck(t.Context(), x.Catalog, x.Classes, check.Config{Deep: true, Concurrency: 16}); err != nil || r.Verdict != check.Clean {
			t.Errorf("report %+v, error %v", r, err)
		}
	})
}
