package localtier

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/cleaned"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
)

// Once an abort is forgotten, any row of it reads as committed. So the auditor first has each owner
// confirm that it will neither publish nor serve one, however long it was frozen or stopped.

// loadFence precedes a shard's first transactional batch. An earlier owner may have confirmed a fence.
func (s *shardLog) loadFence(ctx context.Context) error {
	if s.abortFence.Load() != nil {
		return nil
	}
	f, err := cleaned.LoadFence(ctx, statetable.Of(s.catalog))
	s.abortFence.CompareAndSwap(nil, f)
	return err
}

// checkFence is called with the number lock held.
func (s *shardLog) checkFence(n txn.Number) error {
	if n != 0 && s.abortFence.Load().Covers(n) {
		return fmt.Errorf("%w: it ended before this batch could be stored", txn.ErrState)
	}
	return nil
}

// confirmFence makes no query unless an auditor is waiting.
func (w *Writer) confirmFence(ctx context.Context) error {
	f, err := cleaned.DecodeFence(w.opts.witness.AbortFence())
	if err != nil || f.Request == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	held, state := w.held(), statetable.Of(w.opts.Catalog)
	keys := []string{statetable.WitnessAborts}
	for _, s := range held {
		keys = append(keys, f.ConfirmationKey(s.chain, s.term))
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return err
	}
	if current, err := cleaned.DecodeFence(found[statetable.WitnessAborts].Value); err != nil || *current != *f {
		return err
	}
	var errs []error
	for _, s := range held {
		if _, done := found[f.ConfirmationKey(s.chain, s.term)]; !done && !s.isStopped() && ctx.Err() == nil {
			errs = append(errs, s.confirmFence(ctx, f))
		}
	}
	return errors.Join(errs...)
}

func (s *shardLog) confirmFence(ctx context.Context, f *cleaned.Fence) error {
	s.number.Lock() // waits for a batch that has passed checkFence
	s.abortFence.Store(f)
	s.number.Unlock()
	if err := s.flush(ctx); err != nil {
		return err
	}
	published := s.chainRow().NextSeq
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return err
	}
	end, err := s.condemnedEnd(ctx, &row)
	if err != nil {
		return err
	}
	s.hideBefore(end)
	_, err = statetable.Writable(s.catalog).UpdateState(ctx, catalog.StateChange{
		Key: f.ConfirmationKey(s.chain, s.term), Value: strconv.AppendUint(nil, uint64(published), 10), Expect: catalog.AnyVersion,
	})
	return err
}

// hideBefore sends readers to the bucket for earlier rows, even if their files cannot be removed yet.
func (s *shardLog) hideBefore(end segment.Seq) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	s.hiddenThrough = max(s.hiddenThrough+1, end) - 1
}
