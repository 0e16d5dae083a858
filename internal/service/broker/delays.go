package broker

import (
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/base/unwrap"
)

// Delays returns what extends this process's time limits. It makes no request.
func (b *Broker) Delays() latency.Delays {
	if log := b.TopicLog(); log != nil {
		return log.Delays()
	}
	if database, ok := unwrap.Find[latency.Delayed](b.catalog); ok {
		return latency.Delays{Catalog: database.Delay()}
	}
	return latency.Delays{}
}
