package partitions

import (
	"context"

	"github.com/strandline/strandline/segment"
)

// Log is all that a Shard needs from the log of its shard. Its methods are safe for concurrent use.
// Only LastAppend and FollowsSalvaged are called with the append lock held.
type Log interface {
	RowLog
	ProducerTable
	Ownership
}

// RowLog tracks rows from the queue to the disk and the bucket.
type RowLog interface {
	// Frontier returns the first row that is not absorbed, and the first that is neither stored nor mirrored.
	Frontier() (unabsorbed segment.Pos, unseen segment.Seq)
	// AwaitQueued waits until the queued frames of the matching streams are written or refused.
	// That includes the frames of an append that holds the append lock.
	AwaitQueued(ctx context.Context, match func(stream string) bool) error
	// Unpublished returns the last seq of each stream that has durable rows which are not absorbed.
	Unpublished(ctx context.Context) (map[string]segment.Seq, error)
	// Publish returns once a stream's rows are absorbed.
	Publish(ctx context.Context, stream string) error
	// PublishAll calls first under the append lock, publishes every earlier append, and stops serving
	// local copies of deleted slots. It returns the seq after the absorbed rows.
	PublishAll(ctx context.Context, first func()) (next segment.Seq, _ error)
	// PinAbsorbed returns a context whose catalog reads see every absorbed row, or fail. Without it,
	// a read after a database failover can miss the latest rows.
	PinAbsorbed(ctx context.Context) (context.Context, error)
	// ReadLocal returns a stream's rows between two seqs, inclusive. It fails with ErrNotLocal if
	// they must be read from the bucket.
	ReadLocal(ctx context.Context, stream string, from, to segment.Seq) ([]segment.Row, error)
}

// ProducerTable has the last append of each producer. The stream selects the shards of earlier
// epochs whose tables are searched too.
type ProducerTable interface {
	// LastAppend returns a producer's entry, even if its frame is only queued. It does no I/O.
	LastAppend(stream, producer string) (_ Entry, known bool)
	// AwaitLastAppend is LastAppend, but waits until the frame is durable and adds its digest. It
	// fails with ErrRecheck if the disk refused the frame.
	AwaitLastAppend(ctx context.Context, stream, producer string) (_ Entry, known bool, _ error)
	// FollowsSalvaged reports whether a producer may continue after a sequence that is missing from
	// its entry, because salvage stored that append under another name. It does no I/O.
	FollowsSalvaged(producer string, sequence uint64) bool
}

// Ownership is the writer's claim on the shard.
type Ownership interface {
	// Term returns the owner's term, and whether it has stopped serving.
	Term() (_ segment.Term, stopped bool)
	// ConfirmOwner queries the catalog, and fails if the stream's shard has a newer owner.
	ConfirmOwner(ctx context.Context, stream string) error
	// InOutage reports whether the owner appends without the catalog. It does no I/O.
	InOutage() bool
}

// Entry is a producer's last append.
type Entry struct {
	// At is the position of its first row.
	At       segment.Pos
	Rows     int
	Sequence uint64
	// Digest is set only by AwaitLastAppend, and only if the table has one.
	Digest *segment.RowsDigest
}
