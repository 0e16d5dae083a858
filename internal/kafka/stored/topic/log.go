package topic

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// The errors of produced batches.
var (
	// ErrSequence means that a batch is neither the producer's next one nor a retry of one of its
	// last five. Nothing was stored.
	ErrSequence = errors.New("the batch is out of sequence")
	// ErrSequenceGap accompanies ErrSequence if batches before this one are missing, so that it
	// cannot be the retry of a stored one.
	ErrSequenceGap = errors.New("an earlier batch is missing")
	// ErrProducerEpoch means that the producer has used a later epoch. Nothing was stored.
	ErrProducerEpoch = errors.New("the producer's epoch is out of date")
	// ErrProducerLimit means that the writer cannot remember another producer yet. Nothing was stored.
	// The caller must not pass on the producer's later batches, which could overtake its retry.
	ErrProducerLimit = errors.New("too many producers")
	// ErrClosed means that Batch.Closed was set. Nothing was stored.
	ErrClosed = errors.New("the topic has changed")
	// ErrUncertain means that a batch may have been stored. Test for it before any other kind.
	ErrUncertain = errors.New("the records may have been stored")
)

// Batch is records for one partition. They get consecutive offsets, and all or none are stored.
// If they exceed a frame, ErrUncertain can leave the first ones, which an idempotent retry completes.
type Batch struct {
	// Records must each fit a frame, and agree in AppendTime. Their offsets are ignored.
	Records []Record
	// Packed is nil, or the same records as their producer compressed them.
	Packed *segment.Packed
	// SentBytes is what the batch counts towards retention.bytes, or 0 if that is unknown.
	SentBytes int64
	// AckAll waits for the bucket instead of the leader's disk. It makes no difference with
	// mirroring, or on a writer whose default acknowledgement is shared.
	AckAll bool
	// Retries means that the client sends a refused batch again, so a slow partition may refuse it.
	Retries bool
	// Producer is nil unless the producer is idempotent.
	Producer *Producer
	// Transaction is zero, or the txn.Number that Enqueue sets in Records. It implies AckAll.
	Transaction uint64
	// Closed may be nil. If it is set before the stream's appends are paused, the batch precedes
	// that pause or fails with ErrClosed.
	Closed *atomic.Bool
	// Blocked names the client if it has a backlog, and sends more as soon as batches are acknowledged.
	Blocked string
	// More means that such a client is about to send further batches, which can share an fsync with this one.
	More bool
	// Burst is nil, or is soon closed. Until then the client sends more, which should share an upload with this batch.
	Burst <-chan struct{}
}

// Producer identifies an idempotent producer's batch. No field is negative.
type Producer struct {
	ID       int64
	Epoch    int16
	Sequence int32 // of the first record
}

// Pending is a batch that has its place in a partition.
type Pending interface {
	// Wait returns the first record's offset once the batch is as durable as requested. Call it
	// once, even if nobody needs the result. The offset is -1 for a retry of records that have been
	// deleted, or that are not consecutive. Unless the error is ErrUncertain, nothing was stored.
	Wait(ctx context.Context) (offset int64, _ error)
	// Time is the time that the writer gave the records, or for a retry their latest stored one.
	// Otherwise it is NoTimestamp, as it can be for a retry until Wait has returned.
	Time() int64
	// Repeated reports whether the batch was taken for a retry, so that an earlier attempt queued its first record.
	Repeated() bool
}

// Begin is a transaction's first row in a partition.
type Begin struct {
	Transaction uint64
	Offset      int64
	Pos         segment.Pos
}

// Begins is what a writer knows about the transactions in a partition.
type Begins struct {
	// End is as Log.End returns it.
	End End
	// Since is where the partition ended when the writer loaded it.
	Since End
	// Rows has each transaction's first row after Since, by offset, even if it is after End. It is immutable.
	Rows []Begin
	// Withheld means that End lacks imported rows which are only mirrored. It will advance without
	// a further result of AwaitVisible.
	Withheld bool
}

// Log is a writer's access to the partitions that it owns. Methods that take a stream fail with
// localtier.ErrNotOwner for others.
//
// The writer saves a partition's End once it has had no new row for ten seconds, and when it
// releases the shard.
type Log interface {
	// Prefix is the writer's knowledge of the prefix.
	Prefix() *PrefixCache
	// Enqueue numbers a batch and queues it for the disk. Under backpressure it blocks until ctx
	// ends. It keeps none of the records' bytes. After an error, nothing was stored. Producers in
	// different namespaces are unrelated.
	Enqueue(ctx context.Context, stream, namespace string, b Batch) (Pending, error)
	// Import is Enqueue for records that keep their offsets. It fails with ErrImportOffset unless From
	// is the partition's next offset. Wait returns From once all offsets before To are in the bucket,
	// even if the two are equal. After ErrUncertain from either, the first offsets may be stored.
	Import(ctx context.Context, stream string, in Imported) (Pending, error)
	// NoteImport makes the writer refuse native appends to a topic until it has seen that the topic is
	// not being imported, even during a catalog outage.
	NoteImport(name string)
	// End returns the end of the rows that consumers may see, which are the absorbed, stored and
	// mirrored ones. Imported rows must be absorbed. Only a partition's first use makes requests.
	End(ctx context.Context, stream string) (End, error)
	// NextOffset returns the offset that the partition's next record will get, which can be beyond End.
	NextOffset(ctx context.Context, stream string) (int64, error)
	// Begins is End with the transactions that the writer has appended to. It first forgets those
	// for which ended, which must not block, reports true.
	Begins(ctx context.Context, stream string, ended func(transaction uint64) bool) (Begins, error)
	// Load shares the requests of the first use among some partitions of one shard. Those that it
	// leaves out are loaded singly.
	Load(ctx context.Context, streams []string) error
	// Delays returns what extends time limits in this process. It makes no request.
	Delays() latency.Delays
	// Acknowledges reports false if a shard has stopped, or its transactions' batches need uploads that are stalled.
	Acknowledges(shard segment.Shard) bool
	// InOutage reports whether the writer has found the catalog unavailable, and appends without it. It makes no request.
	InOutage() bool
	// CatalogRespondedAt returns when the writer's last heartbeat or lease renewal got a response.
	CatalogRespondedAt() time.Time
	// Loaded reports whether End needs no request.
	Loaded(stream string) bool
	// AwaitVisible returns the seq after a shard's absorbed, stored and mirrored rows, once they include seq.
	// With seq 0 it does not wait. End then covers those rows, apart from Begins.Withheld.
	AwaitVisible(ctx context.Context, shard segment.Shard, seq segment.Seq) (next segment.Seq, _ error)
	// ReadWatched is the writer's Read, and reports the origin of the rows to w.
	ReadWatched(ctx context.Context, stream string, from, to segment.Seq, w *records.Watcher) iter.Seq2[segment.Row, error]
	// ReadFrames yields the frames that the disk has between two seqs, inclusive. The first can start
	// earlier. Rows may have been trimmed, and are valid only during the call.
	ReadFrames(ctx context.Context, stream string, from, to segment.Seq, yield func(*segment.Frame) bool) error
	// Reload makes the partition's next use read its End again. Call it while the stream is paused.
	Reload(stream string)
	// Pause is the writer's PauseStreams for the prefixes of many topics, at the cost of one.
	Pause(ctx context.Context, prefixes []string) (shards []segment.Shard, resume func(), err error)
}
