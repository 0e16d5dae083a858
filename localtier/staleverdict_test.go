package localtier

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
)

func TestProcessSharesOneVerdictOnAStaleCatalog(t *testing.T) {
	t.Parallel()
	// The writer's own polls would need a minute to find this.
	loseMark := func(f *fleet, w *fleetWriter) {
		before := f.cat.Snapshot()
		noError(f.T, witness.New(f.cat, w.classes).Advance(f.Context()))
		f.cat.Restore(before)
	}
	for name, find := range map[string]func(*fleet, *fleetWriter, *witness.Monitor) error{
		"a scan": func(f *fleet, w *fleetWriter, m *witness.Monitor) error {
			loseMark(f, w)
			return m.Scan(f.Context(), time.Now())
		},
		"the journal": func(f *fleet, w *fleetWriter, m *witness.Monitor) error {
			loseMark(f, w)
			return m.Advance(f.Context())
		},
		"the writer's witness": func(f *fleet, w *fleetWriter, _ *witness.Monitor) error {
			loseMark(f, w)
			return w.opts.witness.Check(f.Context())
		},
		"one shard": func(_ *fleet, w *fleetWriter, _ *witness.Monitor) error {
			w.shard(0).stop(witness.Stale("it lost this writer's term"))
			return w.shard(1).Refusal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, func(f *fleet) {
				var m *witness.Monitor
				w := f.start("a", static, func(o *Options) {
					m = witness.NewMonitor(f.cat, o.Classes)
					o.Catalog = struct{ catalog.Catalog }{m.Share(o.Catalog)} // a wrapper must not hide it
				})
				noError(f.T, w.put(AckLocal))
				for i, err := range []error{find(f, w, m), w.put(AckLocal), w.Ready(), m.Err(), m.Scan(f.Context(), time.Now())} {
					if !witness.IsStale(err) {
						f.Errorf("result %d is %v, want a stale catalog", i, err)
					}
				}
			})
		})
	}
}
