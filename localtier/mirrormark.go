package localtier

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
)

// A database that restarts or fails over may lose mirrored rows, and the bucket has no trace of them.
// Their owner publishes them from its disk. If it dies first, its stranded.MirrorMark makes the
// next owner leave a gap in the offsets of partitions, and report the failover.

// mirrorMark is the state of a shard's stranded.MirrorMark. It is under localMark.lock.
type mirrorMark struct {
	stored catalog.Session // empty if there is no mark
	seen   catalog.Session // the latest
	before segment.Seq     // rows before it may have been mirrored before that session
	ended  bool            // the shard stores no further mark
}

// earlierMirrorMarks returns the marks of earlier terms, and the session that followed their read.
func (s *shardLog) earlierMirrorMarks(ctx context.Context) ([]stranded.MirrorMark, catalog.Session, error) {
	if s.mirrorTable.Known() != mirrortable.Enabled {
		return nil, "", nil
	}
	marks, err := stranded.MirrorMarks(ctx, statetable.Of(s.catalog), s.chain, s.term)
	if err != nil {
		return nil, "", err
	}
	session, err := s.catalog.Session(ctx)
	return marks, session, err
}

// skipDoubtfulOffsets records an offset gap for each earlier owner that mirrored rows in another database
// session. Consumers may have seen rows that the database has lost since, so their offsets must not be
// reused. Call it before the fence, because the next epoch can number rows once one has closed the chain.
func (s *shardLog) skipDoubtfulOffsets(ctx context.Context, fence segment.Seq) error {
	const failed = "check whether the database may have lost mirrored rows: %w"
	marks, session, err := s.earlierMirrorMarks(ctx)
	if err != nil {
		return fmt.Errorf(failed, err)
	}
	for _, m := range marks {
		if m.Session == session {
			continue // the database has neither restarted nor failed over
		}
		gap := topic.OffsetGap{At: segment.Pos{Epoch: s.chain.Epoch, Seq: fence}, Shard: s.chain.Shard, Shards: s.shards, Term: m.Term}
		err := journal.Batch(ctx, func(ctx context.Context) error { return topic.RecordLoss(ctx, statetable.Writable(s.catalog), gap) })
		if err != nil {
			return fmt.Errorf(failed, err)
		}
	}
	return nil
}

// retireMirrorMarks retires the marks of earlier owners, and returns the session for this owner's mark.
// A directory that resumes keeps the session of its last run, because rows that it mirrored then may
// still be unpublished. Call it after the fence.
func (s *shardLog) retireMirrorMarks(ctx context.Context, resumed bool) (own catalog.Session, _ error) {
	marks, session, err := s.earlierMirrorMarks(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range marks {
		fromLastRun := resumed && m.Writer == s.owner
		if fromLastRun {
			own = m.Session
			continue
		}
		if err := s.retireMirrorMark(ctx, m, session); err != nil {
			return "", err
		}
	}
	return cmp.Or(own, session), nil
}

// retireMirrorMark stores a txn.SuspectShard before it deletes a mark of another session, so that a
// transaction's commit always finds one of the two.
func (s *shardLog) retireMirrorMark(ctx context.Context, m stranded.MirrorMark, session catalog.Session) error {
	if m.Session != session {
		ctx = catalog.Within(ctx, session) // a further failover must not lose only the first write
		if err := txn.RecordLoss(ctx, statetable.Writable(s.catalog), s.chain.Shard, s.shards); err != nil {
			return err
		}
	}
	return m.Retire(ctx, s.catalog, session)
}

// takeMirrorMark replaces the marks of earlier owners with this owner's. Call it before confirmTerm,
// which advances the witness, so that the database cannot lose the mark unnoticed.
func (s *shardLog) takeMirrorMark(ctx context.Context, resumed bool) error {
	session, err := s.retireMirrorMarks(ctx, resumed)
	if err != nil {
		return fmt.Errorf("check the previous owner's mirrored rows: %w", err)
	}
	s.mark.mirror = mirrorMark{}
	s.mark.witnessed.Store(session != "")
	return s.storeMirrorMark(ctx, session)
}

// storeMirrorMark records the database session in which the shard mirrors rows. An empty session deletes the mark.
func (s *shardLog) storeMirrorMark(ctx context.Context, session catalog.Session) error {
	if s.mark.mirror.stored == session {
		return nil
	}
	mark := stranded.MirrorMark{Holder: s.holder(), Session: session}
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
func (s *shardLog) renewMirrorMark(ctx context.Context, session catalog.Session) error {
	return s.withMirrorMark(ctx, func(m *mirrorMark) error {
		if !s.needsMirrorMark(session) {
			return nil
		}
		if m.seen != session || m.before == 0 {
			m.seen, m.before = session, s.wal.State().DurableNext
		}
		olderRowsUnpublished := s.mark.witnessed.Load() && s.chainRow().NextSeq < m.before
		if olderRowsUnpublished {
			s.wantSeal(s.segmentOf(segment.Producer{First: m.before - 1, Last: m.before - 1}))
			return nil
		}
		return within(ctx, markTimeout, func(ctx context.Context) error {
			row, err := s.catalog.Chain(ctx, s.chain)
			if err != nil {
				return err
			}
			if row.Term != s.term {
				return nil // a replaced owner must not restore its mark
			}
			m.before = 0
			return s.storeMirrorMark(ctx, session)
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
		if err := s.renewMirrorMark(ctx, m.session); err != nil {
			return err
		}
		late = append(late, s)
	}
	if err := m.opts.witness.Advance(ctx); err != nil {
		return err
	}
	for _, s := range late {
		err := s.withMirrorMark(ctx, func(mark *mirrorMark) error {
			s.mark.witnessed.Store(mark.stored == m.session)
			return nil
		})
		if err != nil {
			return err
		}
	}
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
		return s.storeMirrorMark(ctx, "")
	})
}

// renewMirrorMarks moves all marks to the database's current session, or deletes them if mirroring has
// been disabled. It stops at the first failure, which the next poll retries.
func (w *Writer) renewMirrorMarks(ctx context.Context) {
	mode := w.opts.mirror.Known()
	if mode == mirrortable.Unused {
		return
	}
	var session catalog.Session
	if mode == mirrortable.Enabled {
		var err error
		if session, err = w.opts.Catalog.Session(ctx); err != nil {
			return
		}
	}
	for _, s := range w.held() {
		if err := s.renewMirrorMark(ctx, session); err != nil {
			return
		}
	}
}
