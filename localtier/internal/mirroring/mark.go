package mirroring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/sealing"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// A database that fails over may lose mirrored rows (see package lostcommits), and the bucket has no trace of them.
// Their owner publishes them from its disk. If it dies first, its stranded.MirrorMark makes the
// next owner leave a gap in the offsets of partitions, and report the failover.

// Mark is the state of a shard's stranded.MirrorMark. After Take, it is safe for concurrent use.
type Mark struct {
	*shardenv.Env
	shard  Shard
	sender *Sender
	sealer *sealing.Sealer

	timeline  string      // of the database when the term began, if mirroring was on
	witnessed atomic.Bool // there is a mark, and the database cannot lose it unnoticed

	marks  *marks.Store    // its lock guards the fields below
	stored catalog.Session // empty if there is no mark
	seen   catalog.Session // the latest
	before segment.Seq     // rows before it may have been mirrored before that session
	ended  bool            // the shard stores no further mark
}

// NewMark returns the state of a shard without a mark.
func NewMark(env *shardenv.Env, shard Shard, sender *Sender, sealer *sealing.Sealer, store *marks.Store) *Mark {
	return &Mark{Env: env, shard: shard, sender: sender, sealer: sealer, marks: store}
}

// earlierMarks returns the marks of earlier terms.
func (m *Mark) earlierMarks(ctx context.Context) ([]stranded.MirrorMark, error) {
	if m.MirrorTable.Known() != mirrortable.Enabled {
		return nil, nil
	}
	found, err := stranded.MirrorMarks(ctx, m.Catalog, m.Chain, m.Term())
	if err != nil || !slices.ContainsFunc(found, stranded.MirrorMark.PresumedComplete) {
		return found, err
	}
	// The session may have changed since this writer's last heartbeat, which can disprove the presumption.
	err = dbsession.Run(ctx, m.Catalog, func(ctx context.Context) (err error) {
		if err := m.sender.Heartbeats.Compare(ctx); err != nil {
			return err
		}
		found, err = stranded.MirrorMarks(ctx, m.Catalog, m.Chain, m.Term())
		return err
	})
	return found, err
}

// SkipDoubtfulOffsets records an offset gap for each earlier owner whose mark is in doubt.
// Consumers may have seen rows that the database has lost since, so their offsets must not be
// reused. Call it before the fence, because the next epoch can number rows once one has closed the chain.
func (m *Mark) SkipDoubtfulOffsets(ctx context.Context, fence segment.Seq) error {
	const failed = "check whether the database may have lost mirrored rows: %w"
	found, err := m.earlierMarks(ctx)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	for _, earlier := range found {
		if !earlier.InDoubt {
			continue
		}
		gap := topic.OffsetGap{At: segment.Pos{Epoch: m.Chain.Epoch, Seq: fence}, Shard: m.Chain.Shard, Shards: m.Shards, Term: earlier.Term}
		err := journal.Batch(ctx, func(ctx context.Context) error { return topic.RecordLoss(ctx, m.Catalog, gap) })
		if err != nil {
			return fmt.Errorf(failed, err)
		}
	}
	return nil
}

// RetireEarlier retires the marks of earlier owners. A directory that resumes keeps the server of its
// last run, because rows that it mirrored then may still be unpublished. Call it after the fence.
func (m *Mark) RetireEarlier(ctx context.Context, resumed bool) (kept lostcommits.Server, _ error) {
	found, err := m.earlierMarks(ctx)
	if err != nil {
		return kept, err
	}
	for _, earlier := range found {
		fromLastRun := resumed && earlier.Writer == m.Owner()
		if fromLastRun {
			kept = earlier.Server
			continue
		}
		if err := m.retire(ctx, earlier); err != nil {
			return kept, err
		}
	}
	return kept, nil
}

// retire stores a txn.SuspectShard before it deletes a mark that is in doubt, so that a
// transaction's commit always finds one of the two.
func (m *Mark) retire(ctx context.Context, earlier stranded.MirrorMark) error {
	if earlier.InDoubt {
		ctx = catalog.Within(ctx, earlier.ReadIn()) // a further failover must not lose only the first write
		if err := txn.RecordLoss(ctx, m.Catalog, m.Chain.Shard, m.Shards); err != nil {
			return err
		}
	}
	return earlier.Retire(ctx, m.Catalog)
}

// Take replaces the marks of earlier owners with this owner's. Call it before the term is confirmed,
// which advances the witness, so that the database cannot lose the mark unnoticed.
func (m *Mark) Take(ctx context.Context, resumed bool) error {
	const failed = "check the previous owner's mirrored rows: %w"
	m.stored, m.seen, m.before, m.ended = "", "", 0, false
	m.witnessed.Store(false)
	if m.MirrorTable.Known() != mirrortable.Enabled {
		return nil
	}
	kept, err := m.RetireEarlier(ctx, resumed)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	server, err := m.sender.CurrentServer(ctx)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	m.timeline = server.Timeline
	// Within one session the current value is better, because a mark of release 0.4.0 has no timeline.
	if kept.Session != "" && kept.Session != server.Session {
		server = kept
	}
	m.witnessed.Store(server.Session != "")
	return m.store(ctx, server)
}

// store records the database server to which the shard mirrors rows. The zero value deletes the mark.
func (m *Mark) store(ctx context.Context, server lostcommits.Server) error {
	session := server.Session
	if m.stored == session {
		return nil
	}
	mark := stranded.MirrorMark{Holder: m.Holder(), Server: server}
	change := mark.Put()
	if session == "" {
		change = mark.Delete()
		m.witnessed.Store(false)
	}
	if err := m.marks.Update(ctx, change); err != nil {
		return fmt.Errorf("record the database session of mirrored rows: %w", err)
	}
	m.stored = session
	return nil
}

// unlessEnded runs f with the mark locked, unless End has been called.
func (m *Mark) unlessEnded(ctx context.Context, f func() error) (err error) {
	lockErr := m.marks.WithLock(ctx, func() {
		if !m.ended {
			err = f()
		}
	})
	return cmp.Or(lockErr, err)
}

// Renew moves the mark to a session, once the rows from before it are published. It stores
// a missing mark at once. The session is empty if mirroring has been disabled.
// It also waits after a change that counts as lossless, because evidence of a loss can still arrive.
func (m *Mark) Renew(ctx context.Context, server lostcommits.Server) error {
	session := server.Session
	return m.unlessEnded(ctx, func() error {
		if !m.needsMove(session) {
			return nil
		}
		if m.seen != session || m.before == 0 {
			m.seen, m.before = session, m.WAL().State().Next // rows are mirrored before they are durable
		}
		olderRowsUnpublished := m.witnessed.Load() && m.shard.ChainRow().NextSeq < m.before
		if olderRowsUnpublished {
			m.sealer.Want(m.shard.SegmentOf(m.before - 1))
			return nil
		}
		return latency.Within(ctx, m.Delays().ForCatalog(marks.Timeout), func(ctx context.Context) error {
			row, err := m.Catalog.Chain(ctx, m.Chain)
			if err != nil {
				return err
			}
			if row.Term != m.Term() {
				return nil // a replaced owner must not restore its mark
			}
			m.before = 0
			return m.store(ctx, server)
		})
	})
}

// needsMove reports whether the mark should move to a session. That of a stopped shard must stay
// as it is, because its successor decides by it whether rows may be lost.
func (m *Mark) needsMove(session catalog.Session) bool {
	return m.stored != session && m.shard.StoppedBy() == nil
}

// End deletes the mark permanently. Call it once the term's last row is published, when the
// database has nothing left to lose.
func (m *Mark) End(ctx context.Context) error {
	return m.unlessEnded(ctx, func() error {
		m.ended = true
		return m.store(ctx, lostcommits.Server{})
	})
}
