package limittest

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Stall holds all calls of the case's catalogs until Takes has passed. A step then takes that long,
// however many calls it makes.
func (c *Case) Stall() { c.stalledUntil.Store(new(time.Now().Add(c.Takes))) }

// Catalog reports the case's delay as PostgreSQL's driver does, but responds at once unless it is stalled.
func (c *Case) Catalog(inner catalog.Catalog) catalog.Catalog {
	stalling := verbs.Around(inner, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		if until := c.stalledUntil.Load(); until != nil && time.Now().Before(*until) {
			if err := wakeup.Sleep(ctx, time.Until(*until)); err != nil {
				return fmt.Errorf("%w: %w", catalog.ErrUnavailable, err)
			}
		}
		return do(ctx)
	})
	return &measuredCatalog{Catalog: stalling, delay: c.Delays.Catalog}
}

// EmptyCatalog is Catalog for a new deployment in memory.
func (c *Case) EmptyCatalog(t *testing.T) catalog.Catalog {
	t.Helper()
	cat := memory.New(memory.Options{})
	if _, err := cat.Init(t.Context(), segment.UUID{1}); err != nil {
		t.Fatal(err)
	}
	return c.Catalog(cat)
}

type measuredCatalog struct {
	catalog.Catalog
	catalog.NoServer
	delay time.Duration
}

func (m *measuredCatalog) Server() catalog.Server { return m }

func (*measuredCatalog) Remote() bool { return true }

func (m *measuredCatalog) Delay() time.Duration { return m.delay }

func (m *measuredCatalog) Latency() time.Duration { return m.delay }

// Classes returns a bucket that has just measured the case's delay.
func (c *Case) Classes(t *testing.T) objstore.Classes {
	t.Helper()
	store, err := objstore.New(slowPuts{memstore.New(memstore.Options{}), c.Delays.Bucket}, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.PutOnce(t.Context(), "measured", nil, nil); err != nil {
		t.Fatal(err)
	}
	return objstore.Classes{string(segment.ClassStandard): {store}}
}

type slowPuts struct {
	objstore.Driver
	delay time.Duration
}

func (d slowPuts) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	time.Sleep(d.delay)
	return d.Driver.Put(ctx, key, body, size, o)
}
