package localtier

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/localtier/internal/timeout"
	"github.com/strandline/strandline/localtier/wal"
)

// markTimeout bounds how long the first local append of a shard waits for the catalog.
const markTimeout = time.Second

// unmarkedFile exists while the catalog may lack the mark, so that a restart can store the
// mark, and a quarantine can report the failover.
const unmarkedFile = "unmarked"

// localMark is the state of the catalog record that says a shard has acknowledged local rows.
// A new owner that finds the record reports a possible loss; see package stranded.
type localMark struct {
	lock      chan struct{} // around updates of the record; capacity 1
	attempted atomic.Bool   // the record may exist, and appends do not wait for it
	failed    atomic.Bool   // the last attempt to store it failed
	onDisk    bool          // unmarkedFile exists; under lock
	own       stranded.OwnMarks
	mirror    mirrorMark
	witnessed atomic.Bool // there is a mirror mark, and the database cannot lose it unnoticed
}

func (s *shardLog) holder() stranded.Holder {
	return stranded.Holder{Epoch: s.chain.Epoch, Shard: s.chain.Shard, Writer: s.owner, Address: s.address, Term: s.term}
}

// withMark runs f with the mark locked. It fails only if ctx ends first.
func (s *shardLog) withMark(ctx context.Context, f func()) error {
	select {
	case s.mark.lock <- struct{}{}:
		defer func() { <-s.mark.lock }()
		wakeup.Yield(ctx)
		f()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// markLocal stores the mark before the first local append, so that a successor can report rows that are
// left on this disk. Local appends must continue during a catalog outage, so a failure is left to retryMark.
func (s *shardLog) markLocal(ctx context.Context) error {
	if s.mark.attempted.Load() {
		return nil
	}
	return s.withMark(ctx, func() {
		if !s.mark.attempted.Load() && s.progress.refusal() == nil {
			s.storeMark(context.WithoutCancel(ctx))
			s.mark.attempted.Store(true)
		}
	})
}

// retryMark stores the mark if the last attempt failed. Call it whenever the catalog has responded.
func (s *shardLog) retryMark(ctx context.Context) {
	if s.mark.failed.Load() {
		_ = s.withMark(ctx, func() { // the shard is stopping
			if s.mark.failed.Load() {
				s.storeMark(ctx)
			}
		})
	}
}

func (s *shardLog) storeMark(ctx context.Context) {
	err := timeout.Do(ctx, markTimeout, func(ctx context.Context) error { return s.updateMark(ctx, s.holder().Mark()) })
	s.setMarkFailed(err != nil)
	if err != nil {
		s.log.Warn("cannot record that the shard has local rows; until a retry succeeds, a failover is reported only when this disk returns", "chain", s.chain.String(), "error", err)
	}
}

// setMarkFailed records whether the catalog may lack the mark, also on disk. The mark's lock is held.
func (s *shardLog) setMarkFailed(failed bool) {
	s.mark.failed.Store(failed)
	if s.mark.onDisk == failed || s.wal == nil {
		return
	}
	var err error
	if path := filepath.Join(s.dir, unmarkedFile); failed {
		err = wal.ReplaceFile(s.fs(), path, nil)
	} else if err = s.fs().Remove(path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		s.log.Warn("cannot note on disk whether the catalog knows of the shard's local rows", "chain", s.chain.String(), "error", err)
		return
	}
	s.mark.onDisk = failed
}

func isUnmarked(fsys wal.FS, dir string) (bool, error) {
	_, err := wal.FileSize(fsys, filepath.Join(dir, unmarkedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// reportUnmarked records the failover that left rows in a quarantined directory, if the new owner could not know of them.
func (s *shardLog) reportUnmarked(ctx context.Context, q Quarantine, left []leftOver) error {
	if unmarked, err := isUnmarked(s.fs(), q.Dir); !unmarked {
		return err
	}
	h := s.holder()
	h.Writer, h.Term = q.Writer, left[len(left)-1].Term
	return stranded.ReportUnmarked(ctx, s.catalog, h)
}

// unmarkLocal deletes the mark, once every local row is published and no more can be acknowledged.
func (s *shardLog) unmarkLocal(ctx context.Context) (err error) {
	lockErr := s.withMark(ctx, func() {
		if !s.mark.attempted.Load() {
			return
		}
		err = s.updateMark(ctx, s.holder().Unmark())
		// After an unknown outcome the record may be gone, so store it again.
		s.mark.attempted.Store(err != nil)
		s.setMarkFailed(err != nil)
	})
	return errors.Join(lockErr, err)
}

func (s *shardLog) updateMark(ctx context.Context, change catalog.StateChange) error {
	if err := s.mark.own.Update(ctx, statetable.Writable(s.catalog), change); !errors.Is(err, catalog.ErrNoState) {
		return err
	}
	return nil
}

// reportStranded reports earlier owners that may have left local rows, and brings this directory's own
// mark up to date. It runs after every acquisition, so that it also completes one that crashed.
func (s *shardLog) reportStranded(ctx context.Context) error {
	marked, err := stranded.Report(ctx, s.catalog, s.holder())
	s.mark.attempted.Store(marked)
	if err != nil {
		return err
	}
	if s.wal == nil {
		return nil
	}
	unmarked, err := isUnmarked(s.fs(), s.dir)
	if err != nil {
		return err
	}
	if unmarked { // the last run could not store its mark
		err := s.withMark(ctx, func() {
			s.mark.onDisk = true
			s.storeMark(ctx)
			s.mark.attempted.Store(true)
		})
		if err != nil {
			return err
		}
	}
	hadLocalRows := marked || unmarked
	if !hadLocalRows {
		return nil
	}
	hasBacklog := s.wal.State().DurableNext > s.chainRow().NextSeq
	if hasBacklog {
		return nil
	}
	return s.unmarkLocal(ctx) // the last run published everything before it crashed
}

// recordCleanEnd records that the term's last row is published, so the next owner reuses no position.
// A failure is only logged: a consumer then has to pull again before it acknowledges without a token.
func (s *shardLog) recordCleanEnd(ctx context.Context) {
	s.progress.mu.Lock()
	noSuccessor := s.progress.epoch != nil
	s.progress.mu.Unlock()
	if noSuccessor {
		return
	}
	err := timeout.Do(ctx, markTimeout, func(ctx context.Context) error {
		return stranded.RecordCleanTerm(ctx, statetable.Writable(s.catalog), s.chain, s.term)
	})
	if err != nil && !errors.Is(err, catalog.ErrNoState) {
		s.log.Info("cannot record that the term ended with all rows published", "chain", s.chain.String(), "error", err)
	}
}
