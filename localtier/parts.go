package localtier

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/forced"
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
		FS: s.fs(), Catalog: s.catalog, Mirror: s.mirrorTable, Bucket: s.bucket, Classes: s.classes,
		Witness: s.witness, Logger: s.log, Now: s.now,
		WAL:   func() *wal.Log { return s.wal },
		Owner: func() segment.UUID { return s.owner },
		Term:  func() segment.Term { return s.term },
	}
}

// assemble creates the parts that own a shard's state. Each gets only parts that precede it. It does no I/O.
func (s *shardLog) assemble(o Options) {
	env, view, shared := s.newEnv(), shardView{s}, s.limits
	s.partitions = s.newPartitions()
	s.contact = forced.NewContact(env, forced.ContactOptions{
		Lease: &s.lease, AckAfterLease: s.cfg.AckAfterLease, Previous: func() catalog.ChainRow { return s.seen },
	})
	s.deletes = forced.NewDeletes(env, view, s.contact)
	s.sealer = sealing.New(env, view, sealing.Options{
		Window: s.cfg.SharedWindow, DefaultWindow: DefaultSharedWindow, RetryPause: stallPause, Pacing: s.cfg.pacing,
		RefLimits: s.cfg.RefLimits, Budget: shared.seals, MirrorLimited: shared.mirror.budget.limits,
	})
	s.producers = producers.NewWindow(env, view, recentProducers{s}, producers.Options{
		Shared: shared.windows, CacheDir: o.ProducerCache, OpenTransactions: s.partitions.OpenTransactions, Backoff: s.cfg.pauseInOutage,
	})
}
