package mirroring

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Shard is what mirroring needs from a shard. Its methods may take Options.ProgressLock.
type Shard interface {
	// ChainRow returns the chain's row as last seen.
	ChainRow() catalog.ChainRow
	// StoppedBy returns why the shard has stopped, or nil.
	StoppedBy() error
	// StopAndRecord ends the shard's service and records why.
	StopAndRecord(ctx context.Context, why error)
	// RereadChain compares the shard with the catalog. fatal means that a retry cannot help.
	RereadChain(ctx context.Context) (fatal bool, _ error)
	// SegmentOf returns a segment whose upload publishes a row, or 0 if the row is published.
	SegmentOf(row segment.Seq) segment.ID
	// WaitShared returns once a segment is published.
	WaitShared(ctx context.Context, id segment.ID) error
	// WaitStored returns once a segment is published, or its slot is stored without the catalog.
	WaitStored(ctx context.Context, id segment.ID) error
}

// Progress is how far a shard has published. It is valid while Options.ProgressLock is held.
type Progress struct {
	NextSeq  segment.Seq         // of the chain's row
	LastTerm segment.Term        // of the chain's last slot
	Absorbed segment.ID          // the last local segment that is published
	Sealed   []wal.SealedSegment // those after it
	Stored   segment.ID          // the last one that is published or stored
	Stopped  bool
	Changed  <-chan struct{} // closed at the next change
}

// Options connect a Mirror to the other parts of its shard. All are required.
type Options struct {
	Sender     *Sender
	Mark       *Mark
	Receipts   *Receipts
	Sealer     *sealing.Sealer
	SegmentAge time.Duration
	// Progress is called with ProgressLock held.
	Progress     func() Progress
	ProgressLock *sync.Mutex
}

// Mirror is the state of a shard's mirrored rows. It is safe for concurrent use.
type Mirror struct {
	*shardenv.Env
	shard      Shard
	sender     *Sender
	mark       *Mark
	receipts   *Receipts
	sealer     *sealing.Sealer
	segmentAge time.Duration

	load             shardLoad
	acked, fallbacks atomic.Int64
	uploadErr        lastError       // set while the publisher cannot reach the bucket
	session          catalog.Session // the sender's own: the session of sent

	// mu is the shard's Options.ProgressLock, because the fields below must change atomically with the
	// progress. Otherwise a piece could be counted after its segment was published, and never be released.
	mu        *sync.Mutex
	progress  func() Progress
	sent      mirrorEnd
	written   wal.Offset    // the end of the last frames that the log offered before their fsync
	unsynced  segment.Seq   // their first row, or 0 once they are durable
	held      []heldSegment // mirrored and not absorbed, in order
	wanted    segment.Seq   // the last row that an append has waited for
	wantedEnd wal.Offset    // the last frame without rows that a caller has waited for
	queued    bool          // the sender will look at the shard
	suspended segment.ID    // appends fall back until this segment is absorbed
	failed    bool          // the last attempt to send failed
	changed   chan struct{} // closed when sent, suspended or failed changes; nil if nobody waits
}

// New returns the state of a shard that has mirrored nothing.
func New(env *shardenv.Env, shard Shard, o Options) *Mirror {
	return &Mirror{
		Env: env, shard: shard, sender: o.Sender, mark: o.Mark, receipts: o.Receipts, sealer: o.Sealer, segmentAge: o.SegmentAge,
		mu: o.ProgressLock, progress: o.Progress,
	}
}

// ChangedLocked returns a channel that is closed at the mirror's next change. The progress lock is held.
func (m *Mirror) ChangedLocked() <-chan struct{} {
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// CountsLocked returns how many appends the mirror has acknowledged, how many fell back to the bucket,
// and the size of the unpublished pieces. The progress lock is held.
func (m *Mirror) CountsLocked() (acked, fallbacks, bytes int64) {
	for _, held := range m.held {
		bytes += held.bytes
	}
	return m.acked.Load(), m.fallbacks.Load(), bytes
}
