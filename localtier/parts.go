package localtier

import (
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/originals"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// newEnv describes the shard to its parts.
func (s *shardLog) newEnv() *shardenv.Env {
	return &shardenv.Env{
		Chain: s.chain, Shards: s.shards, Dir: s.dir, Address: s.address,
		FS: s.fs(), Catalog: s.catalog, MirrorTable: s.mirrorTable, Bucket: s.bucket, Classes: s.classes,
		Witness: s.witness, Logger: s.log, Now: s.now, Delays: s.limits.latency.delays,
		WAL:   func() *wal.Log { return s.wal },
		Owner: func() segment.UUID { return s.owner },
		Term:  func() segment.Term { return s.term },
	}
}

// assemble creates the parts that own a shard's state. Each gets only parts that precede it, except that
// the partitions and their log need each other. It does no I/O.
func (s *shardLog) assemble(o Options) {
	env, shared := s.newEnv(), s.limits
	s.partitionLog = new(partitionLog)
	s.partitions = partitions.NewShard(s.partitionLog, partitions.Options{
		Chain: s.chain, Topics: shared.topics, State: s.catalog, Catalog: s.catalog, Classes: s.classes,
		Now: s.now, Logger: s.log, Delays: env.Delays,
	})
	s.sequencer = &sequencer{Env: env, carried: &s.carried, index: &s.index, partitions: s.partitions}
	recent := recentProducers{carried: &s.carried, sequencer: s.sequencer}
	s.index.budget, s.index.shard = s.limits.indexes, s.chain.Shard
	s.sealer = sealing.New(env, s, sealing.Options{
		Window: s.cfg.SharedWindow, DefaultWindow: DefaultSharedWindow, RetryPause: stallPause, Pacing: s.cfg.pacing,
		RefLimits: s.cfg.RefLimits, Budget: shared.seals, MirrorLimited: shared.mirror.Limited,
	})
	s.producers = producers.NewWindow(env, s, recent, producers.Options{
		Shared: shared.windows, CacheDir: o.ProducerCache, OpenTransactions: s.partitions.OpenTransactions, Backoff: s.cfg.pauseInOutage,
	})
	markStore := marks.NewStore(env)
	s.localMark = marks.NewLocal(env, s, markStore)
	s.acks = ackrecord.NewRecorder(env, s, shared.mirror, markStore)
	s.mirrorMark = mirroring.NewMark(env, s, shared.mirror, s.sealer, markStore)
	s.receipts = mirroring.NewReceipts(env, s, s.mirrorMark, s.acks)
	s.mirror = mirroring.New(env, s, mirroring.Options{
		Sender: shared.mirror, Mark: s.mirrorMark, Receipts: s.receipts, Sealer: s.sealer, SegmentAge: s.cfg.WAL.SegmentAge,
		Progress: s.progress.forMirror, ProgressLock: &s.progress.mu,
	})
	s.rollback = &rollbackGuard{Env: env, shard: s, lease: &s.lease}
	s.quarantine = &quarantineJudge{Env: env, rollback: s.rollback, receipts: s.receipts, at: s.at}
	s.salvage = salvage.NewGuard(env, recent, s.producers, s.partitions)
	s.stalls = &stalls{Env: env, shard: s, failing: s.progress.failing, segmentAge: s.cfg.WAL.SegmentAge}
	s.uploads = &uploadPipeline{queue: &s.progress, budget: &shared.uploads, streams: s.index.streamsIn, build: s.build, turn: make(chan struct{}, 1)}
	s.storer = &storer{Env: env, shard: s, cfg: &s.cfg, progress: &s.progress, sealer: s.sealer, wake: make(chan struct{}, 1)}
	s.storer.mirrorOverdue = func() bool { return s.mirror.Overdue() }
	s.ownSlot = &ownSlot{Env: env, shard: s, progress: &s.progress}
	s.summaries = &slotSummaries{Env: env, shard: s}
	s.unfinished = &uploadRecords{env}
	s.visible = &visibility{progress: &s.progress, mirror: s.mirror, index: &s.index, localMark: s.localMark, unreadable: s.unreadableNow}
	s.hydrator = &hydrator{Env: env, shard: s, cfg: &s.cfg, index: &s.index, consumers: s.carried.consumers, fetch: shared.fetch}
	s.keptCopies = &keptCopies{Env: env, writerVersion: s.cfg.WriterVersion, lowOnDisk: s.LowOnDisk}
	*s.partitionLog = partitionLog{
		Env: env, shard: s, progress: &s.progress, index: &s.index, sequencer: s.sequencer, mirror: s.mirror,
		carried: &s.carried, window: s.producers, salvage: s.salvage,
	}
	s.assembleAppends(env, o)
}

// assembleAppends creates the steps of an append, from the last to the first.
func (s *shardLog) assembleAppends(env *shardenv.Env, o Options) {
	shared := s.limits
	s.durability = &durability{
		Env: env, shard: s, cfg: &s.cfg, progress: &s.progress, index: &s.index,
		sequencer: s.sequencer, sealer: s.sealer, mirror: s.mirror, acks: s.acks,
	}
	s.conditions = condition.NewChecker(env, s, shared.erasures)
	s.pauses = &streamPauses{mu: &s.sequencer.mu, conditions: s.conditions}
	admit := &admission{Env: env, shard: s, cfg: &s.cfg, progress: &s.progress, disk: &s.disk, stalls: s.stalls, sequencer: s.sequencer}
	s.retries = &retryChecker{
		Env: env, shard: s, carried: &s.carried, window: s.producers, originals: originals.NewFinder(env, s, s.producers),
		salvage: s.salvage, partitions: s.partitions, sequencer: s.sequencer, durability: s.durability, onRetry: o.OnRetry,
	}
	s.appends = &appendPipeline{
		Env: env, shard: s, cfg: &s.cfg, admission: admit, overdue: &overdueGate{Env: env, shard: s.durability},
		retries: s.retries, salvage: s.salvage, conditions: s.conditions, pauses: s.pauses,
		topics: shared.topics, partitions: s.partitions, sequencer: s.sequencer, durability: s.durability,
		index: &s.index, visible: s.visible, sealer: s.sealer, mirror: s.mirror, acks: s.acks,
	}
	s.batches = &batchPlacer{pipeline: s.appends, localMark: s.localMark, localSpan: s.localSpan, verifying: shared.retries}
}
