package producers

import (
	"context"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// Shard is what a Window needs from its shard.
type Shard interface {
	// ChainRow returns the chain's row as last seen.
	ChainRow() catalog.ChainRow
	// SealedBytes returns the size of the segments that wait for their upload.
	SealedBytes() int64
	// Refusal returns why the shard accepts no appends now, or nil.
	Refusal() error
	// StoppedBy returns why the shard has stopped, or nil.
	StoppedBy() error
}

// Recent is the table of producers that every segment repeats. It stays with the shard, because it
// must change in the order of the log's frames.
type Recent interface {
	Len() int
	// Has also finds producers that are only queued, or were evicted into the window.
	Has(id string) bool
	// Durable copies the table, which includes every append before next.
	Durable() (_ producerwindow.Recent, next segment.Seq)
	// EvictInto limits the table's size from now on.
	EvictInto(window *producerwindow.Window, limit int)
}

// Options configure a Window.
type Options struct {
	Shared *Shared
	// CacheDir keeps the producers of closed chains. It may be empty.
	CacheDir string
	// OpenTransactions finds the producers that must not expire.
	OpenTransactions func(context.Context) (producerwindow.Open, error)
	// Backoff waits before a failed restore is retried. It returns false if ctx ends first.
	Backoff func(ctx context.Context, tries int, failed error) bool
}

// Shared is what the windows of one writer share.
type Shared struct {
	budget *producerwindow.Budget
	reads  chan struct{}
	closed closedTables

	sharesEntries atomic.Bool // see Window.SharesEntries
}

// NewShared limits the size of a writer's windows, and how many are read at once.
func NewShared(limits producerwindow.Limits, reads int) *Shared {
	return &Shared{budget: producerwindow.NewBudget(limits), reads: make(chan struct{}, reads)}
}
