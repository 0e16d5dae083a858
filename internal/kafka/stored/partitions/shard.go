package partitions

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// queryTimeout limits a catalog query whose failure is tolerated, so that an outage delays appends only briefly.
const queryTimeout = time.Second

// Options are a Shard's dependencies, besides its Log. All are required.
type Options struct {
	Chain   segment.Chain
	Topics  *Topics
	State   catalog.StateStore
	Catalog catalog.Catalog
	Classes objstore.Classes
	Now     func() time.Time
	Logger  *slog.Logger
	// Delays may be nil.
	Delays func() latency.Delays
}

// extend returns the time limit for a query, which is longer while the catalog is slow.
func (o *Options) extend(limit time.Duration) time.Duration {
	if o.Delays == nil {
		return limit
	}
	return o.Delays().ForCatalog(limit)
}

// Shard is the state of the partitions in one shard, for one owner. It is safe for concurrent use.
type Shard struct {
	log  Log
	opts Options

	counters   counters
	abortFence atomic.Pointer[cleaned.Fence] // nil until it is needed
}

// NewShard returns a Shard that loads each partition on first use.
func NewShard(log Log, o Options) *Shard { return &Shard{log: log, opts: o} }
