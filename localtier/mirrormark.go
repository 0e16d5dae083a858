package localtier

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/localtier/internal/timeout"
	"github.com/strandline/strandline/segment"
)

// A database that fails over may lose mirrored rows (see package lostcommits), and the bucket has no trace of them.
// Their owner publishes them from its disk. If it dies first, its stranded.MirrorMark makes the
// next owner leave a gap in the offsets of partitions, and report the failover.

// mirrorMark is the state of a shard's stranded.MirrorMark. It is under localMark.lock.
type mirrorMark struct {
	stored catalog.Session // empty if there is no mark
	seen   catalog.Session // the latest
	before segment.Seq     // rows before it may have been mirrored before that session
	ended  bool            // the shard stores no further mark
}

// currentServer identifies the database server. That costs one query while its session is unchanged.
func (m *mirrorSender) currentServer(ctx context.Context) (lostcommits.Server, error) {
	if known := m.lastServer.Load(); known != nil {
		session, err := m.opts.Catalog.Session(ctx)
		if err != nil || session == known.Session {
			return *known, err
		}
	}
	server, err := lostcommits.Current(ctx, m.opts.Catalog)
	if err == nil {
		m.lastServer.Store(&server)
	}
	return server, err
}

// earlierMirrorMarks returns the marks of earlier terms.
func (s *shardLog) earlierMirrorMarks(ctx context.Context) ([]stranded.MirrorMark, error) {
	if s.mirrorTable.Known() != mirrortable.Enabled {
		return nil, nil
	}
	return stranded.MirrorMarks(ctx, s.catalog, s.chain, s.term)
}

// skipDoubtfulOffsets records an offset gap for each earlier owner whose mark is in doubt.
// Consumers may have seen rows that the database has lost since, so their offsets must not be
// reused. Call it before the fence, because the next epoch can number rows once one has closed the chain.
func (s *shardLog) skipDoubtfulOffsets(ctx context.Context, fence segment.Seq) error {
	const failed = "check whether the database may have lost mirrored rows: %w"
	marks, err := s.earlierMirrorMarks(ctx)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	for _, m := range marks {
		if !m.InDoubt {
			continue
		}
		gap := topic.OffsetGap{At: segment.Pos{Epoch: s.chain.Epoch, Seq: fence}, Shard: s.chain.Shard, Shards: s.shards, Term: m.Term}
		err := journal.Batch(ctx, func(ctx context.Context) error { return topic.RecordLoss(ctx, statetable.Writable(s.catalog), gap) })
		if err != nil {
			return fmt.Errorf(failed, err)
		}
	}
	return nil
}

// retireMirrorMarks retires the marks of earlier owners. A directory that resumes keeps the server of its
// last run, because rows that it mirrored then may still be unpublished. Call it after the fence.
func (s *shardLog) retireMirrorMarks(ctx context.Context, resumed bool) (kept lostcommits.Server, _ error) {
	marks, err := s.earlierMirrorMarks(ctx)
	if err != nil {
		return kept, err
	}
	for _, m := range marks {
		fromLastRun := resumed && m.Writer == s.owner
		if fromLastRun {
			kept = m.Server
			continue
		}
		if err := s.retireMirrorMark(ctx, m); err != nil {
			return kept, err
		}
	}
	return kept, nil
}

// retireMirrorMark stores a txn.SuspectShard before it deletes a mark that is in doubt, so that a
// transaction's commit always finds one of the two.
func (s *shardLog) retireMirrorMark(ctx context.Context, m stranded.MirrorMark) error {
	if m.InDoubt {
		ctx = catalog.Within(ctx, m.ReadIn()) // a further failover must not lose only the first write
		if err := txn.RecordLoss(ctx, statetable.Writable(s.catalog), s.chain.Shard, s.shards); err != nil {
			return err
		}
	}
	return m.Retire(ctx, s.catalog)
}

// takeMirrorMark replaces the marks of earlier owners with this owner's. Call it before confirmTerm,
// which advances the witness, so that the database cannot lose the mark unnoticed.
func (s *shardLog) takeMirrorMark(ctx context.Context, resumed bool) error {
	const failed = "check the previous owner's mirrored rows: %w"
	s.mark.mirror = mirrorMark{}
	s.mark.witnessed.Store(false)
	if s.mirrorTable.Known() != mirrortable.Enabled {
		return nil
	}
	kept, err := s.retireMirrorMarks(ctx, resumed)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	server, err := s.limits.mirror.currentServer(ctx)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	s.mirrorTimeline = server.Timeline
	// Within one session the current value is better, because a mark of release 0.4.0 has no timeline.
	if kept.Session != "" && kept.Session != server.Session {
		server = kept
	}
	s.mark.witnessed.Store(server.Session != "")
	return s.storeMirrorMark(ctx, server)
}

// storeMirrorMark records the database server to which the shard mirrors rows. The zero value deletes the mark.
func (s *shardLog) storeMirrorMark(ctx context.Context, server lostcommits.Server) error {
	session := server.Session
	if s.mark.mirror.stored == session {
		return nil
	}
	mark := stranded.MirrorMark{Holder: s.holder(), Server: server}
	change := mark.Put()
	if session == "" {
		change = mark.Delete()
		s.mark.witnessed.Store(false)
	}
	if err := s.updateMark(ctx, change); err != nil {
		return fmt.Errorf("record the database session of mirrored rows: %w", err)
	}
	s.mark.mirror.stored = session
	return nil
}

// withMirrorMark runs f with the mark locked, unless endMirrorMark has been called.
func (s *shardLog) withMirrorMark(ctx context.Context, f func(*mirrorMark) error) (err error) {
	lockErr := s.withMark(ctx, func() {
		if !s.mark.mirror.ended {
			err = f(&s.mark.mirror)
		}
	})
	return cmp.Or(lockErr, err)
}

// renewMirrorMark moves the mark to a session, once the rows from before it are published. It stores
// a missing mark at once. The session is empty if mirroring has been disabled.
// It also waits after a change that counts as lossless, because evidence of a loss can still arrive.
func (s *shardLog) renewMirrorMark(ctx context.Context, server lostcommits.Server) error {
	session := server.Session
	return s.withMirrorMark(ctx, func(m *mirrorMark) error {
		if !s.needsMirrorMark(session) {
			return nil
		}
		if m.seen != session || m.before == 0 {
			m.seen, m.before = session, s.wal.State().DurableNext
		}
		olderRowsUnpublished := s.mark.witnessed.Load() && s.chainRow().NextSeq < m.before
		if olderRowsUnpublished {
			s.sealer.Want(s.segmentOf(segment.Producer{First: m.before - 1, Last: m.before - 1}))
			return nil
		}
		return timeout.Do(ctx, markTimeout, func(ctx context.Context) error {
			row, err := s.catalog.Chain(ctx, s.chain)
			if err != nil {
				return err
			}
			if row.Term != s.term {
				return nil // a replaced owner must not restore its mark
			}
			m.before = 0
			return s.storeMirrorMark(ctx, server)
		})
	})
}

// witnessMarks stores the marks of shards that were taken while mirroring was off, and advances the
// witness. It must precede their first pieces: a failover could otherwise lose both rows and mark unnoticed.
func (m *mirrorSender) witnessMarks(ctx context.Context, shards []*shardLog) error {
	if !slices.ContainsFunc(shards, func(s *shardLog) bool { return !s.mark.witnessed.Load() }) {
		return nil
	}
	var late []*shardLog
	for _, s := range slices.Concat(shards, m.all()) { // one PUT covers them all
		if s.mark.witnessed.Load() {
			continue
		}
		if err := s.renewMirrorMark(ctx, m.server); err != nil {
			return err
		}
		late = append(late, s)
	}
	if err := m.opts.witness.Advance(ctx); err != nil {
		return err
	}
	m.witnessedTimeline = m.server.Timeline
	for _, s := range late {
		err := s.withMirrorMark(ctx, func(mark *mirrorMark) error {
			s.mark.witnessed.Store(mark.stored == m.server.Session)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// witnessTimeline advances the witness before the first piece goes to a promoted server. If the old
// primary returned without those pieces, its marks would otherwise show only a restart.
func (m *mirrorSender) witnessTimeline(ctx context.Context, shards []*shardLog) error {
	timeline := m.server.Timeline
	if timeline == m.witnessedTimeline {
		return nil
	}
	takenElsewhere := slices.ContainsFunc(shards, func(s *shardLog) bool { return s.mirrorTimeline != timeline })
	if !takenElsewhere {
		return nil
	}
	if err := m.opts.witness.Advance(ctx); err != nil {
		return err
	}
	m.witnessedTimeline = timeline
	return nil
}

// needsMirrorMark reports whether the mark should move to a session. That of a stopped shard must stay
// as it is, because its successor decides by it whether rows may be lost.
func (s *shardLog) needsMirrorMark(session catalog.Session) bool {
	return s.mark.mirror.stored != session && s.stoppedBy() == nil
}

// endMirrorMark deletes the mark permanently. Call it once the term's last row is published, when the
// database has nothing left to lose.
func (s *shardLog) endMirrorMark(ctx context.Context) error {
	return s.withMirrorMark(ctx, func(m *mirrorMark) error {
		m.ended = true
		return s.storeMirrorMark(ctx, lostcommits.Server{})
	})
}

// renewMirrorMarks moves all marks to the database's current session, or deletes them if mirroring has
// been disabled. It stops at the first failure, which the next poll retries.
func (w *Writer) renewMirrorMarks(ctx context.Context) {
	mode := w.opts.mirror.Known()
	if mode == mirrortable.Unused {
		return
	}
	var server lostcommits.Server
	if mode == mirrortable.Enabled {
		var err error
		if server, err = w.limits.mirror.currentServer(ctx); err != nil {
			return
		}
		for _, s := range w.held() {
			if err := s.reportLostPieces(ctx, server.Session); err != nil {
				return
			}
		}
	}
	for _, s := range w.held() {
		if err := s.renewMirrorMark(ctx, server); err != nil {
			return
		}
	}
}
