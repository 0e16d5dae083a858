package localtier

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
)

// markTimeout bounds how long the first local append of a shard waits for the catalog.
const markTimeout = time.Second

// localMark is the state of the catalog record that says a shard has acknowledged local rows.
// A new owner that finds the record reports a possible loss; see package stranded.
type localMark struct {
	lock      chan struct{} // around updates of the record; capacity 1
	attempted atomic.Bool   // the record may exist, and appends do not wait for it
	failed    atomic.Bool   // the last attempt to store it failed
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

// markLocal precedes a local append. Local appends must continue during a catalog outage, so a
// failure is left to retryMark.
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

// retryMark is called whenever the catalog has responded.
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
	err := within(ctx, markTimeout, func(ctx context.Context) error { return s.updateMark(ctx, s.holder().Mark()) })
	if s.mark.failed.Store(err != nil); err != nil {
		s.log.Warn("cannot record that the shard has local rows; until a retry succeeds, a failover would not report them as missing", "chain", s.chain.String(), "error", err)
	}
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
		s.mark.failed.Store(err != nil)
	})
	return errors.Join(lockErr, err)
}

func (s *shardLog) updateMark(ctx context.Context, change catalog.StateChange) error {
	if err := s.mark.own.Update(ctx, statetable.Writable(s.catalog), change); !errors.Is(err, catalog.ErrNoState) {
		return err
	}
	return nil
}

// reportStranded follows every acquisition, so that it also completes one that crashed.
func (s *shardLog) reportStranded(ctx context.Context) error {
	marked, err := stranded.Report(ctx, s.catalog, s.holder())
	s.mark.attempted.Store(marked)
	if marked && s.wal != nil && s.wal.State().DurableNext <= s.chainRow().NextSeq {
		return s.unmarkLocal(ctx) // the last run published everything before it crashed
	}
	return err
}

// recordCleanEnd follows the publication of a term's last row. Without the record, a consumer only
// has to pull again before it acknowledges without a token.
func (s *shardLog) recordCleanEnd(ctx context.Context) {
	s.progress.mu.Lock()
	noSuccessor := s.progress.epoch != nil
	s.progress.mu.Unlock()
	if noSuccessor {
		return
	}
	err := within(ctx, markTimeout, func(ctx context.Context) error {
		return stranded.RecordCleanTerm(ctx, statetable.Writable(s.catalog), s.chain, s.term)
	})
	if err != nil && !errors.Is(err, catalog.ErrNoState) {
		s.log.Info("cannot record that the term ended with all rows published", "chain", s.chain.String(), "error", err)
	}
}
