package witness

import (
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// delays returns what extends the guard's time limits. It makes no request.
func (g *Guard) delays() (d latency.Delays) {
	if database, ok := unwrap.Find[latency.Delayed](g.raw); ok {
		d.Catalog = database.Delay()
	}
	for _, set := range g.classes {
		d.Bucket = max(d.Bucket, set.First().Delay())
	}
	return d
}
