package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// shardLog is one chain, owned by one directory.
type shardLog struct {
	chain   segment.Chain
	shards  uint32 // of its epoch
	dir     string
	cfg     Config
	catalog catalog.Catalog
	bucket  absorb.Bucket
	classes objstore.Classes
	witness *witness.Witness
	task    wakeup.Task
	address string
	steal   bool
	log     *slog.Logger
	now     func() time.Time
	cut     func(Step) error

	trace func(context.Context, Traced) (context.Context, func(error)) // nil: none

	denied  atomic.Pointer[ShardError] // set from a denied upload until the next success
	corrupt atomic.Int64               // finds of damage in local files
	fetched atomic.Int64               // when a Kafka consumer last read the disk, in Unix nanoseconds

	// Set while opening, read-only after.
	wal   *wal.Log
	owner segment.UUID // of the directory
	term  segment.Term
	seen  catalog.ChainRow // before it was taken

	unregistered int // slots found after seen's end

	startedUnchecked bool // Options.unchecked
	unchecked        bool // resumed without the bucket; the publisher's own after opening

	auto *autoShard // nil unless Options.Auto

	mirrorTable mirrortable.Store

	// The parts that own the rest of its state; see assemble.
	partitions   *partitions.Shard
	partitionLog *partitionLog
	sealer       *sealing.Sealer
	producers    *producers.Window
	localMark    *marks.Local
	acks         *ackrecord.Recorder
	mirrorMark   *mirroring.Mark
	receipts     *mirroring.Receipts
	mirror       *mirroring.Mirror
	rollback     *rollbackGuard
	quarantine   *quarantineJudge
	stalls       *stalls
	uploads      *uploadPipeline
	storer       *storer
	ownSlot      *ownSlot
	summaries    *slotSummaries
	unfinished   *uploadRecords
	pauses       *streamPauses
	visible      *visibility
	hydrator     *hydrator
	keptCopies   *keptCopies

	// The append path; see appendPipeline.
	appends    *appendPipeline
	batches    *batchPlacer
	sequencer  *sequencer
	retries    *retryChecker
	conditions *condition.Checker
	salvage    *salvage.Guard
	durability *durability

	carried   carried
	snapshots snapshotFloor
	lease     leasePeriod
	progress  progress
	index     index
	disk      freeDisk

	replays atomic.Uint64 // see Writer.Registered
	// cursors: held while a consumer is made, and while retention plans and commits. Taken
	// before the append lock.
	cursors chan struct{}

	checkpoints lazyCheckpoint
	offered     chan *syncingSegment // capacity 1

	silent  atomic.Bool     // the bucket did not answer the last slot that was sent
	syncing *syncingSegment // the publisher's own: the segment being published, if it was offered
	limits  *limits         // shared by the writer's shards

	end     context.CancelFunc // stops the goroutines below
	running sync.WaitGroup

	retain  sync.Mutex // one run of retention at a time
	closed  sync.Once
	closeBy error // result of the first close
}

// limits bound the resources of a writer, whatever the number of its shards.
type limits struct {
	uploads uploadBudget
	seals   *sealing.Budget
	fetch   chan struct{}
	spares  spareKeepers
	rounds  *wal.Rounds
	mirror  *mirroring.Sender
	latency *writerLatency
	level   storeLevel
	contact catalogContact

	heartbeats *lostcommits.Heartbeats // a static writer sends them only with mirroring

	erasures *erasure.Cache

	topics  *partitions.Topics
	windows *producers.Shared
	indexes *indexBudget
	retries *semaphore.Weighted // see retryBytes
}

func newLimits(o Options) *limits {
	c := o.Config
	l := &limits{uploads: newUploadBudget(c.Publishing), seals: sealing.NewBudget(c.PublishRate), fetch: make(chan struct{}, c.Hydrating)}
	l.heartbeats = lostcommits.NewHeartbeats(o.Catalog, cmp.Or(o.Address, o.Dir), o.Logger)
	l.mirror = newMirrorSender(o, l.heartbeats)
	l.level.catalog = o.Catalog
	if c.SharedWindow <= sealing.ShortWindow {
		l.uploads.queuedFrom = smallSlot // appends wait for the compression of these
	}
	l.latency, l.erasures = o.latency, erasure.NewCache(o.Catalog)
	// A round keeps up with the requests of about two processors. A few shards lose more by waiting
	// for each other than they save, so up to four never do.
	l.rounds = cmp.Or(c.WAL.Rounds, wal.NewRounds(max(4, runtime.GOMAXPROCS(0)/2)))
	l.windows = producers.NewShared(c.ProducerWindow, 2*c.Hydrating)
	l.indexes = newIndexBudget(c.IndexBytes, o.Topology.Shards)
	l.topics, l.retries = partitions.NewTopics(o.witness), semaphore.NewWeighted(retryBytes)
	return l
}

// openShard recovers a shard's directory and looks whether it may have its chain. It
// takes nothing yet: a directory that is refused one chain must not have taken
// others from their living owner by then.
func openShard(ctx context.Context, o Options, b absorb.Bucket, shard segment.Shard, shared *limits) (*shardLog, error) {
	s := newShard(o, b, shard, shared)
	if err := s.recover(ctx); err != nil {
		return nil, s.opening("recover the directory", s.tellDamage(ctx, err))
	}
	var err error
	if s.seen, err = s.lookToTake(ctx); err == nil {
		var d decision
		switch d, err = s.fits(ctx, s.seen); {
		case err == nil && d.way == wayClosed:
			err = s.leaveClosed(ctx, s.seen)
		case errors.Is(err, ErrHeld):
			err = s.leaveHeld(ctx, s.seen, d, err)
		}
	}
	if err != nil {
		return nil, errors.Join(s.opening("acquire the chain", err), s.closeLog())
	}
	if err := s.producers.LoadAncestors(ctx); err != nil {
		return nil, errors.Join(s.opening("read the producers of earlier epochs", err), s.closeLog())
	}
	return s, nil
}

// closeLog closes the log, unless the directory is set aside and no other is open.
func (s *shardLog) closeLog() error {
	if s.wal == nil {
		return nil
	}
	return s.wal.Close()
}

// own takes the chain and serves it.
func (s *shardLog) own(ctx context.Context) error {
	mayStore, err := s.limits.level.check(ctx) // before the term is acquired
	if err != nil {
		return errors.Join(s.opening("acquire the chain", err), s.closeLog())
	}
	s.storer.allowed.Store(mayStore)
	if err := s.take(ctx); err != nil {
		return errors.Join(s.opening("acquire the chain", err), s.closeLog())
	}
	forced := forcedDeletes{Env: s.newEnv(), seen: s.seen, ackAfterLease: s.cfg.AckAfterLease, flush: s.flush}
	pending, err := forced.cut(ctx)
	if err != nil {
		return errors.Join(s.opening("check for forced deletes", err), s.closeLog())
	}
	s.serve()
	if pending {
		if err := forced.apply(ctx); err != nil {
			failed := &ShardError{Chain: s.chain, Dir: s.dir, Doing: "complete a forced delete", Err: err, Next: "check the bucket and the catalog, and start again"}
			return errors.Join(failed, s.giveBack(ctx))
		}
	}
	s.evictCleaned(ctx)
	return nil
}

func newShard(o Options, b absorb.Bucket, shard segment.Shard, shared *limits) *shardLog {
	chain := segment.Chain{Epoch: o.Topology.Epoch, Shard: shard}
	if len(b.Set) > 1 {
		b.Owed = absorb.NewOwed()
	}
	s := &shardLog{
		chain: chain, shards: o.Topology.Shards, dir: filepath.Join(o.Dir, chain.String()), cfg: o.Config,
		catalog: o.Catalog, bucket: b, classes: o.Classes, address: o.Address, steal: o.Steal, witness: o.witness,
		log: o.Logger, now: o.Now, cut: o.Cut, trace: o.Trace, mirrorTable: o.mirror, task: o.task,
		limits: shared, cursors: make(chan struct{}, 1),
	}
	s.lease = leasePeriod{Life: o.Config.LeaseTime, Now: o.Now}
	s.startedUnchecked = o.unchecked
	s.progress.changed = make(chan struct{})
	s.offered = make(chan *syncingSegment, 1)
	s.disk = freeDisk{dir: s.dir, least: o.Config.MinFreeDisk, now: o.Now}
	s.assemble(o)
	return s
}

// recover opens the log: every frame that was acknowledged is there again, in order.
// What is read through for the read index waits until somebody reads.
func (s *shardLog) recover(ctx context.Context) error {
	cfg := s.cfg.WAL
	cfg.Logger, cfg.Now = s.log, s.now
	cfg.NextStart = func(start *segment.Start) error { s.fillStart(start); return nil }
	cfg.OnSealed, cfg.OnSealWritten, cfg.SnapshotUsable = s.sealedNow, s.offerSyncing, s.snapshots.usable
	cfg.Copier, cfg.Rounds = s.mirror, s.limits.rounds
	committer := s.task.Start(context.Background(), s.chain.String()+" log")
	cfg.Yield = func() { wakeup.Yield(committer) }
	log, err := wal.Open(ctx, s.dir, cfg, nil)
	if err != nil {
		return err
	}
	s.wal, s.owner = log, log.Identity().Writer
	if err := s.prepare(); err != nil {
		s.wal = nil
		return errors.Join(err, log.Close())
	}
	return nil
}

// tellDamage records corruption where everybody looks. The shard stays shut either way.
func (s *shardLog) tellDamage(ctx context.Context, err error) error {
	if !segment.IsStructural(err) {
		return err
	}
	if aerr := s.catalog.Audit(ctx, "corruption", s.dir, err.Error()); aerr != nil {
		return errors.Join(err, fmt.Errorf("record it: %w", aerr))
	}
	return err
}

// prepare makes what lies beside the log, and reads what every segment repeats.
func (s *shardLog) prepare() error {
	if err := s.fs().MkdirAll(filepath.Join(s.dir, uploadsDir)); err != nil {
		return err
	}
	s.index.begin(s.wal)
	consumers, producers := s.wal.Carried()
	s.carried.restart(consumers, producers, s.wal.Digests()...)
	return nil
}

// opening wraps what openShard ended in, unless it says all already.
func (s *shardLog) opening(doing string, err error) error {
	var done *ShardError
	if errors.As(err, &done) {
		return err
	}
	return &ShardError{Chain: s.chain, Dir: s.dir, Doing: doing, Err: err}
}

// serve starts the goroutines. From here the shard takes rows.
func (s *shardLog) serve() {
	ctx, end := context.WithCancel(s.task.Start(context.Background(), s.chain.String()))
	s.end = end
	s.boundSpares()
	s.salvage.Begin(s.wal.State().Next)
	s.producers.Begin()
	for _, loop := range []func(context.Context){s.publishLoop, s.copyLoop, s.renewLoop, s.housekeepLoop, s.sealer.Run} {
		s.running.Go(func() { loop(ctx) })
	}
	s.running.Go(func() {
		ctx := wakeup.Of(ctx).Start(ctx, "storer")
		defer s.uploads.abandon(ctx)
		s.storer.run(ctx)
	})
	s.running.Go(func() { s.producers.Run(wakeup.Of(ctx).Start(ctx, "window")) })
	// Closing ends it first, so that it holds nothing up.
	s.hydrator.start(ctx)
	s.log.Info("shard is serving", "chain", s.chain.String(), "term", s.term, "next_seq", s.wal.State().Next, "owner", s.owner.String())
}

// at is where tests cut; nil in production.
func (s *shardLog) at(step Step) error {
	if s.cut == nil {
		return nil
	}
	if err := s.cut(step); err != nil {
		return fmt.Errorf("%w at %q: %w", errCut, step, err)
	}
	return nil
}

// errCut ends whatever was under way as a crash would.
var errCut = errors.New("cut")
