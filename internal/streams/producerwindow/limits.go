package producerwindow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// DefaultTime is librdkafka's delivery timeout. Java's is two minutes.
	DefaultTime = 5 * time.Minute
	// DefaultKafka lets 200 producers on 2,000 partitions all restart within the window, in about 55 MB.
	DefaultKafka = 1_000_000
	// DefaultNative is twice what 5,000 keyed requests per second need, because an entry stays for up to
	// six minutes, and a new owner keeps it for that long again. It takes about 220 MB.
	DefaultNative = 4_000_000
)

// Limits bound the windows of one writer. Zero fields take the defaults.
type Limits struct {
	// Time is how long an append is remembered at least.
	Time time.Duration
	// Kafka is the number of pairs of producer and partition at which new ones are delayed.
	Kafka int
	// Native is the number of other producers and keyed requests at which new ones are delayed.
	Native int
	// Recent is the size of each shard's recent table. Only tests change it, in all processes alike.
	Recent int
}

// WithDefaults fills in the zero fields.
func (l Limits) WithDefaults() Limits {
	return Limits{
		Time: cmp.Or(l.Time, DefaultTime), Kafka: cmp.Or(l.Kafka, DefaultKafka), Native: cmp.Or(l.Native, DefaultNative),
		Recent: cmp.Or(l.Recent, segment.MaxProducers),
	}
}

// Validate checks the fields that are set.
func (l Limits) Validate() error {
	l = l.WithDefaults()
	if l.Time < time.Second || min(l.Kafka, l.Native, l.Recent) < 1 || l.Recent > segment.MaxProducers {
		return fmt.Errorf("producer window %+v: the time must be at least 1s, the counts positive, and Recent at most %d", l, segment.MaxProducers)
	}
	return nil
}

// CompleteFrom returns a seq from which a recent table has evicted no append, or 0 if it has evicted
// none at all. Namespaces protect at most half of the table, so an entry is evicted only once the other
// half is newer.
func (l Limits) CompleteFrom(recent []segment.Producer) segment.Seq {
	if len(recent) < l.Recent {
		return 0
	}
	firsts := make([]segment.Seq, len(recent))
	for i := range recent {
		firsts[i] = recent[i].First
	}
	slices.Sort(firsts)
	return firsts[len(firsts)-max(l.Recent/2, 1)] + 1
}
