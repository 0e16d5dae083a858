package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Parts are what a broker is built on. Every method that a safety check needs is required here.
type Parts struct {
	Catalog   catalog.Catalog
	Reader    Reader
	Classes   objstore.Classes // for the keys of mirrored rows
	Trimmer   Trimmer          // nil if the process changes nothing
	Streams   *streamops.Manager
	Inspector Inspector
	Events    catalog.Catalog // nil records no change
	Cuts      *journal.Cuts   // nil: made from Catalog and Classes
	// WriterOptions are those with which a forced delete takes a shard. It is nil if the process takes none.
	WriterOptions func(catalog.Topology) localtier.Options
}

// erasures returns the reader's cache, so that the disk and the bucket hide the same rows.
func (p Parts) erasures() *erasure.Cache {
	if p.Reader == nil {
		return erasure.NewCache(p.Catalog)
	}
	return p.Reader.Erasures()
}

// Erasures returns the cache of the rows that reads omit.
func (b *Broker) Erasures() *erasure.Cache { return b.erasures }

// Writer is the part of a *localtier.Writer that the broker uses.
type Writer interface {
	AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error)
	AppendMany(ctx context.Context, appends []localtier.StreamAppend)
	Confirm(ctx context.Context, shard segment.Shard, term segment.Term, last segment.Seq, ack localtier.Ack) (current bool, _ error)
	Capacity() localtier.Capacity
	Flush(ctx context.Context) error
	PauseStreams(ctx context.Context, name string, prefix bool) (shards []segment.Shard, resume func(), err error)
	PauseEach(ctx context.Context, streams []string) (shards []segment.Shard, resume func(), err error)
	Registered(shard segment.Shard) (end segment.ID, replays uint64)
	Ready() error
	Term(shard segment.Shard) segment.Term

	chainread.Disk

	CreateConsumer(ctx context.Context, shard segment.Shard, name string, after segment.Seq) (localtier.ConsumerStatus, error)
	Ack(ctx context.Context, shard segment.Shard, name string, seq segment.Seq) (localtier.ConsumerStatus, error)
	RemoveConsumer(ctx context.Context, shard segment.Shard, name string) error
	Consumers(ctx context.Context, shard segment.Shard) ([]localtier.ConsumerStatus, error)
	Pull(ctx context.Context, shard segment.Shard, name string, limit int) ([]localtier.ShardRow, error)
}

// Reader is the part of a *coldload.Reader that the broker uses.
type Reader interface {
	chainread.Bucket
	SplitRefs(ctx context.Context, refs []*catalog.Ref) ([][]catalog.Ref, error)
	WatchedFrames(ctx context.Context, refs []*catalog.Ref, w records.Watcher) ([][]byte, error)
	Erasures() *erasure.Cache
}

// Trimmer is the part of streamops.Manager.Trimmer that deletes rows.
type Trimmer interface {
	TrimStream(ctx context.Context, name string, pos segment.Pos) (catalog.Stream, error)
	DeleteStream(ctx context.Context, name string) (catalog.Stream, error)
	Arm(ctx context.Context, d catalog.Duty, id string, class segment.Class, in time.Duration) error
}
