package localtier

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/verbs"
)

func (f *fleet) publishedLatency() latency.Report {
	f.Helper()
	view, err := assign.Read(f.Context(), f.cat, f.top.Epoch)
	noError(f.T, err)
	return view.Members[0].Latency
}

func TestHeartbeatPublishesCatalogLatency(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		var delay atomic.Int64
		f.start("a", func(o *Options) {
			o.Catalog = verbs.Around(f.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
				time.Sleep(time.Duration(delay.Load()))
				return do(ctx)
			})
		})
		for _, want := range []time.Duration{300 * time.Millisecond, 0} {
			delay.Store(int64(want))
			time.Sleep(10 * time.Second)
			if got := f.publishedLatency().Catalog; got != want {
				f.Errorf("the member record has a latency of %v, want %v", got, want)
			}
		}
	})
}

// measuredCatalog reports another latency each time.
type measuredCatalog struct {
	catalog.Catalog
	catalog.NoServer
	readings *atomic.Int64
}

func (c measuredCatalog) Server() catalog.Server { return c }

func (measuredCatalog) Remote() bool { return true }

func (c measuredCatalog) Latency() time.Duration { return time.Duration(c.readings.Add(1)) }

func TestNewLatencyCausesNoHeartbeat(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		w := f.start("a", func(o *Options) {
			o.Catalog = measuredCatalog{Catalog: o.Catalog, readings: new(atomic.Int64)}
		})
		w.auto.halt(f.Context())
		noError(f.T, w.auto.heartbeat(f.Context()))
		first := f.publishedLatency()
		noError(f.T, w.auto.heartbeat(f.Context()))
		if second := f.publishedLatency(); first.Catalog == 0 || second != first {
			f.Errorf("published %+v and then %+v, want one measurement of the catalog's own", first, second)
		}
	})
}
