package broker

import (
	"time"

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

// HoldLimit is how long a request waits for a shard's owner: Options.Hold, or more with a slow dependency.
func (b *Broker) HoldLimit() time.Duration { return b.Delays().ForBoth(b.opts.Hold) }
