package chainread

import (
	"context"
	"iter"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Reader has what all reads of one process share. Its fields must not change once it is in use.
type Reader struct {
	Catalog  catalog.Catalog
	Bucket   Bucket
	Erasures *erasure.Cache // that of Bucket, so that the disk and the bucket hide the same rows
	Mirror   *mirror.Source
	Streams  *streamops.Manager
	Outcomes *txn.Outcomes
	Topics   *topic.PrefixCache
	Ends     *storedend.Confirmer

	// LogOf returns the log of a chain if the process owns it now.
	LogOf func(segment.Chain) Log
	// Newest returns a view of the epoch that the process serves now, which may be later than that of another View.
	Newest func() View
	// ShardsIn returns the shard count of an epoch, or an error if there is no such epoch.
	ShardsIn func(context.Context, segment.Epoch) (uint32, error)
	// HoldLimit is how long a read waits for a shard that is moving.
	HoldLimit func() time.Duration
	// Poll is how often a waiting read without an owner polls the catalog.
	Poll time.Duration
	// Delays lengthen the time limits of a waiting read.
	Delays func() latency.Delays
	// DeletedWithin reports whether a recent event records a delete that can cover a stream.
	DeletedWithin func(ctx context.Context, stream string, ago time.Duration) (bool, error)
	// Indexed means that the catalog is a snapshot of a bucket, so no owner is ever needed.
	Indexed bool
	// MayLag means that a View can be of an earlier epoch than the newest one, as in a command.
	MayLag bool

	plans          recentPlans
	sharedRefs     sharedRefs
	noUnmarkedLoss atomic.Bool // see allUnmarkedLosses

	// These are what waiting reads share.
	Pace        Pace
	heap        memlimit.Heap
	watchers    watchers
	tips        tips
	mirrorTails mirrorTails
	deletes     deleteWatches
}

// Share lets reads wait for rows, and keep plans and rows within their shares of a heap. It must precede the first read.
func (r *Reader) Share(heap memlimit.Heap) {
	r.heap, r.plans.catalog, r.plans.maxBytes, r.sharedRefs.maxBytes = heap, r.Catalog, heap.RecentPlans(), heap.SharedRefs()
	r.tips.reader = r
	r.watchers.reader, r.watchers.byLog = r, map[watched]*watcher{}
	r.mirrorTails.reader, r.mirrorTails.byChain = r, map[segment.Chain]*polledChain{}
}

// View is a Reader in one epoch, for one caller.
type View struct {
	*Reader
	Epoch  segment.Epoch
	Shards uint32
	Disk   Disk   // the epoch's writer in this process, or nil
	Owners Owners // nil if the caller's reads ask no other process
	// OwnerFailed means that the request runs here because its owner could not be reached.
	OwnerFailed bool
}

// ChainOf returns the chain that takes a stream's appends in the view's epoch.
func (v *View) ChainOf(stream string) segment.Chain {
	return segment.Chain{Epoch: v.Epoch, Shard: segment.ShardOf(stream, max(v.Shards, 1))}
}

// Bucket is the part of a *coldload.Reader that reads use.
type Bucket interface {
	RowsWithin(ctx context.Context, stream string, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.Row, error]
	ScanWithin(ctx context.Context, chain segment.Chain, from segment.Seq, b coldload.Bounds) iter.Seq2[coldload.ShardRow, error]
	TailStart(ctx context.Context, stream string, from segment.Pos, b coldload.Bounds, n int) (segment.Pos, int, error)
	Check(ctx context.Context, stream string, tok segment.Token) error
	CheckShard(ctx context.Context, shard segment.Shard, tok segment.Token) error
}

// Disk is the part of a *localtier.Writer that reads use.
type Disk interface {
	Read(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[segment.Row, error]
	ReadBorrowed(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[segment.Row, error]
	ReadShard(ctx context.Context, shard segment.Shard, from, to segment.Seq) iter.Seq2[localtier.ShardRow, error]
	Topics() topic.Log
	Await(ctx context.Context, shard segment.Shard, seq segment.Seq) error
	StreamEnds(ctx context.Context, shard segment.Shard, from segment.Seq) (ends map[string]segment.Seq, next segment.Seq, err error)
	LocalShard(ctx context.Context, shard segment.Shard) (first, next segment.Seq, err error)
}

// Log is a shard on this process's disk, in one term. The zero value is none.
type Log struct {
	Chain segment.Chain
	Term  segment.Term
	Disk  Disk
}

// logID identifies a Log, whose Disk may not be comparable.
type logID struct {
	chain segment.Chain
	term  segment.Term
}

func (l Log) id() logID { return logID{l.Chain, l.Term} }

// Exists reports whether l is a log, and not the zero value.
func (l Log) Exists() bool { return l.Term != 0 }

// Span returns the seqs that can be read from the disk: first up to, but excluding, next.
func (l Log) Span(ctx context.Context) (first, next segment.Seq, err error) {
	return l.Disk.LocalShard(ctx, l.Chain.Shard)
}

// Serves reports whether the log exists, and has not been released at a handover or the end of its epoch.
func (l Log) Serves(ctx context.Context) bool {
	if !l.Exists() {
		return false
	}
	_, _, err := l.Span(ctx)
	return !Moved(err)
}

func (l Log) pos(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: l.Chain.Epoch, Seq: seq} }

func (l Log) token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: l.Chain.Epoch, Term: l.Term, Seq: seq}
}

// Rows yields the rows of a stream, or of the shard if stream is empty, including deleted ones. Both seqs are inclusive.
func (l Log) Rows(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		if stream != "" {
			l.Disk.Read(ctx, stream, from, to)(func(row segment.Row, err error) bool {
				return yield(coldload.ShardRow{Stream: stream, Epoch: l.Chain.Epoch, Row: row}, err)
			})
			return
		}
		l.Disk.ReadShard(ctx, l.Chain.Shard, from, to)(func(row localtier.ShardRow, err error) bool {
			return yield(coldload.ShardRow{Stream: row.Stream, Epoch: l.Chain.Epoch, Row: row.Row}, err)
		})
	}
}

// watchedRows reads a stream for a watcher, which may be nil.
func (l Log) watchedRows(ctx context.Context, stream string, from, to segment.Seq, w *records.Watcher) iter.Seq2[segment.Row, error] {
	if w == nil {
		return l.Disk.Read(ctx, stream, from, to)
	}
	return l.Disk.Topics().ReadWatched(ctx, stream, from, to, w)
}
