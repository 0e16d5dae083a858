package broker

import (
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

// Delays returns what extends this process's time limits. It makes no request.
func (b *Broker) Delays() latency.Delays {
	if log := b.TopicLog(); log != nil {
		return log.Delays()
	}
	var d latency.Delays
	d.Catalog = b.catalog.Server().Delay()
	for _, set := range b.parts.Classes {
		d.Bucket = max(d.Bucket, set.First().Delay())
	}
	return d
}

// HoldLimit is how long a request waits for a shard's owner: Options.Hold, or more with a slow dependency.
func (b *Broker) HoldLimit() time.Duration { return b.Delays().ForBoth(b.opts.Hold) }

// ExplainTimeout names the slow dependency in an error that is about to reach a client. See latency.Explain.
func (b *Broker) ExplainTimeout(err error) error { return latency.Explain(err, b.measure) }
