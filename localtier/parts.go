package localtier

import (
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/mirroring"
	"github.com/strandline/strandline/localtier/internal/producers"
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

// assemble creates the parts that own a shard's state. Each gets only parts that precede it. It does no I/O.
func (s *shardLog) assemble(o Options) {
	env, view, shared := s.newEnv(), shardView{s}, s.limits
	s.partitions = s.newPartitions()
	s.index.budget, s.index.shard = s.limits.indexes, s.chain.Shard
	s.sealer = sealing.New(env, view, sealing.Options{
		Window: s.cfg.SharedWindow, DefaultWindow: DefaultSharedWindow, RetryPause: stallPause, Pacing: s.cfg.pacing,
		RefLimits: s.cfg.RefLimits, Budget: shared.seals, MirrorLimited: shared.mirror.Limited,
	})
	s.producers = producers.NewWindow(env, view, recentProducers{s}, producers.Options{
		Shared: shared.windows, CacheDir: o.ProducerCache, OpenTransactions: s.partitions.OpenTransactions, Backoff: s.cfg.pauseInOutage,
	})
	markStore := marks.NewStore(env)
	s.localMark = marks.NewLocal(env, view, markStore)
	s.acks = ackrecord.NewRecorder(env, view, shared.mirror, markStore)
	s.mirrorMark = mirroring.NewMark(env, view, shared.mirror, s.sealer, markStore)
	s.receipts = mirroring.NewReceipts(env, view, s.mirrorMark, s.acks)
	s.mirror = mirroring.New(env, view, mirroring.Options{
		Sender: shared.mirror, Mark: s.mirrorMark, Receipts: s.receipts, Sealer: s.sealer, SegmentAge: s.cfg.WAL.SegmentAge,
		Progress: s.progress.forMirror, ProgressLock: &s.progress.mu,
	})
	s.rollback = &rollbackGuard{Env: env, shard: s, lease: &s.lease}
	s.quarantine = &quarantineJudge{Env: env, rollback: s.rollback, receipts: s.receipts, at: s.at}
	s.aliases = &salvageAliases{carried: &s.carried, producers: s.producers, partitions: s.partitions}
	s.stalls = &stalls{Env: env, shard: s, failing: s.progress.failing, segmentAge: s.cfg.WAL.SegmentAge}
	s.overdue = &overdueGate{Env: env, shard: s}
	s.uploads = &uploadPipeline{queue: &s.progress, budget: &shared.uploads, streams: s.index.streamsIn, build: s.build}
	s.summaries = &slotSummaries{Env: env, shard: s}
	s.unfinished = &uploadRecords{env}
	s.visible = &visibility{progress: &s.progress, mirror: s.mirror, index: &s.index, localMark: s.localMark, unreadable: s.unreadableNow}
	s.pauses = &streamPauses{number: &s.number, chainRow: s.chainRow}
	s.hydrator = &hydrator{Env: env, shard: s, cfg: &s.cfg, index: &s.index, consumers: s.carried.consumers, fetch: shared.fetch}
}
