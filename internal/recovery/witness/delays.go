package witness

import (
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

// trustTime is trustFor, unless the catalog is so slow that every read would wait for two scans.
// WatchIncarnations then reveals a restart, a failover or a restore before the next read returns.
func (g *Guard) trustTime() time.Duration { return g.delays().ForCatalog(trustFor) }

// delays returns what extends the guard's time limits. It makes no request.
func (m *Monitor) delays() (d latency.Delays) {
	d.Catalog = m.cat.Server().Delay()
	for _, set := range m.classes {
		d.Bucket = max(d.Bucket, set.First().Delay())
	}
	return d
}
