package localtier

import (
	"context"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Ack is what an append waits for.
type Ack string

// The acknowledgements.
const (
	AckDefault Ack = ""       // Config.Ack
	AckLocal   Ack = "local"  // fsynced on this disk
	AckShared  Ack = "shared" // published, and absorbed unless the catalog is unavailable
	// AckMirrored is fsynced and copied to the catalog, from where a new owner publishes it. If the
	// catalog has no mirror, or the mirror is overloaded, it waits as AckShared does.
	AckMirrored Ack = "mirrored"
)

// Options are a Writer's dependencies.
type Options struct {
	// Dir holds a directory for each shard; made if missing.
	Dir     string
	Catalog catalog.Catalog
	Classes objstore.Classes
	// Topology is the open epoch; its class names the bucket set.
	Topology catalog.Topology
	// Shards to own; nil for all of the topology.
	Shards []segment.Shard
	// Auto shares the epoch's shards with the other automatic writers, instead of owning Shards.
	// The writer then gains and loses shards while it runs, and may have none. See Writer.Leave.
	Auto bool
	// Exclusive, with Auto, is for a writer that others cannot forward to. It takes all shards or none,
	// and shares none. Open waits for the failover of an owner that has crashed. It returns ErrHeld if
	// the owner is running, or has a lease on rows that may be only on its disk.
	Exclusive bool
	// Address is where clients reach this writer; others are told it.
	Address string
	// UnmirroredAck is the default acknowledgement while mirroring is off, unless Config.Ack is set.
	// Unlike that, it does not affect Kafka's acks=1. Empty is AckLocal.
	UnmirroredAck Ack
	// Steal takes chains whose owner's lease still lives.
	Steal  bool
	Config Config
	Logger *slog.Logger     // nil: none
	Now    func() time.Time // nil: time.Now
	// Trace begins a step of an append or a publish, and returns the context of what it is
	// made of and its end; nil: nothing is traced.
	Trace func(ctx context.Context, t Traced) (context.Context, func(error))
	// OnRetry is called when AppendWith recognises a retry and stores nothing. It may be nil, and
	// must not block.
	OnRetry func(producer string, rows int)
	// Cut is asked at every step; an error stops the shard there as a crash would.
	// For tests and the simulator; nil otherwise.
	Cut func(Step) error
	// ProducerCache is a directory for copies of the producer tables of earlier epochs, which a
	// start without the bucket needs. If it is empty, none are kept.
	ProducerCache string
	// Network is how an automatic writer in a server probes the others. A program that embeds a
	// writer and forwards nothing leaves it zero, and every writer then counts as reachable.
	Network assign.Network

	unchecked bool              // the witness was unreachable at Open; see unchecked.go
	task      wakeup.Task       // from the context of Open
	witness   *witness.Witness  // set by complete; shared by all shards
	mirror    mirrortable.Store // likewise
	latency   *writerLatency    // likewise
}

// Step names a crash point of this package.
type Step string

// The crash points, in their order.
const (
	StepAcquired     Step = "acquired"            // the term is taken, nothing else
	StepTakenBack    Step = "taken back"          // what stood is absorbed, not looked at again
	StepLetGo        Step = "let go"              // the lease is given back, the directory to be set aside
	StepSetAside     Step = "set aside"           // the directory is in quarantine, no other is made
	StepJudged       Step = "judged"              // the verdict is written, nothing removed
	StepFencePlaced  Step = "fence placed"        // the fence stands, not absorbed
	StepFenced       Step = "fenced"              // absorbed; no segment of the term yet
	StepBuilt        Step = "bundle built"        // nothing sent
	StepSent         Step = "body sent"           // all but the request that publishes
	StepPlaced       Step = "slot placed"         // the slot stands; the answer is lost with us
	StepAbsorbed     Step = "slot absorbed"       // nothing local knows yet
	StepCheckpointed Step = "checkpoint written"  // housekeeping not done
	StepFetched      Step = "slot fetched"        // hydrate: restored, not adopted
	StepHydrated     Step = "segment hydrated"    // adopted
	StepPlanned      Step = "retention planned"   // nothing committed
	StepWatermark    Step = "watermark committed" // nothing given up here yet
	StepReclaimed    Step = "reclaimed"
)

// Result is where the rows of an append stand. A reader's token is (Epoch, Term, seq).
type Result struct {
	Epoch segment.Epoch
	Shard segment.Shard
	Term  segment.Term
	First segment.Seq
	Last  segment.Seq
	// Repeated means that an earlier append with this producer and sequence stored the rows, and
	// this one stored nothing. They may have been deleted since. It needs AppendOptions.ReportRepeat.
	Repeated bool
	// Pending means that the rows are not acknowledged until Writer.Confirm covers them. It needs
	// AppendOptions.ConfirmLater.
	Pending bool
}

// Token returns the position of one of the rows, as a reader passes it back.
func (r Result) Token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: r.Epoch, Term: r.Term, Seq: seq}
}

// State of a shard.
type State string

// The states of a shard.
const (
	StateServing   State = "serving"
	StateLeaseLost State = "lease lost" // appends are refused until the catalog answers
	StateFenced    State = "fenced"
	StateHalted    State = "halted" // poisoned log or damage
	StateClosed    State = "closed"
)

// ShardStatus is one shard at a glance.
type ShardStatus struct {
	Chain    segment.Chain
	State    State
	Dir      string
	Owner    segment.UUID
	Term     segment.Term
	NextSeq  segment.Seq
	Position segment.ID // of the next slot: absorbed_end
	// DefaultAck is what an append gets if it names no level.
	DefaultAck Ack
	// Unpublished: sealed and open segments that the shared tier does not hold.
	UnpublishedSegments int
	UnpublishedBytes    int64
	UnflushedBytes      int64
	LeaseEnd            time.Time // by this process's clock
	// Hydrated of HydrateTotal slots came back from the bucket; equal once that is done.
	Hydrated, HydrateTotal int
	LastError              string // of the publisher or the lease; empty after a success
	LastErrorAt            time.Time
	LastAbsorbed           time.Time
	// Unabsorbed are the durable rows here that no absorbed slot has, UnabsorbedSince the seal of
	// the first segment of them; zero: they are in the open one, or there are none.
	Unabsorbed      uint64
	UnabsorbedSince time.Time
	// Row is the chain's row as this owner saw it last: at an absorb or a renewal.
	Row catalog.ChainRow
	// Behind is the seal of the local segment that the slowest consumer has yet to read
	// first; zero: it has read all that is sealed. It is no older than what is local.
	Behind    time.Time
	Owed      int              // copies of slots that buckets of the set still miss
	Corrupt   int64            // finds of damage in local files since the start
	Log       wal.Metrics      // frames, bytes, fsyncs … since it was opened
	Consumers []ConsumerStatus // by name

	// MirrorAcks counts the AckMirrored appends that needed no early upload, and MirrorFallbacks
	// those that did. MirrorBytes is the size of the shard's rows in the catalog.
	MirrorAcks, MirrorFallbacks, MirrorBytes int64
	// StoredSlots counts the slots that were acknowledged from the bucket, and that the catalog does not have yet.
	StoredSlots int
	// OutlastsOutage means that the shard accepts appends until LeaseEnd, even if the catalog is unavailable.
	OutlastsOutage bool
	// Stalled describes why pending rows have made no progress towards the bucket for a minute, or
	// is empty. A disk that hangs is noticed only if Status is called regularly.
	Stalled string
	// Blocked names a Kafka producer that upload latency or MirrorRate has limited within the last minute, and the remedies.
	Blocked string
	// RefWarning has the remedies while the shard uploads less often because too many of its refs await compaction.
	RefWarning string
	// ProducerWindow is the age up to which the shard recognises every retry. ProducerWarning is set
	// if that is shorter than it should be, or if new producers are delayed.
	ProducerWindow  time.Duration
	ProducerWarning string
}
