package partitions

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// Once an abort is forgotten, any row of it reads as committed. So the auditor first has each owner
// confirm that it will neither publish nor serve one, however long it was frozen or stopped.

// confirmTimeout limits one attempt to confirm a fence. The writer's next poll continues it.
const confirmTimeout = 5 * time.Second

// LoadFence reads the fence for a shard's first transactional batch, because an earlier owner may
// have confirmed one. Call it for each Kafka batch before Number.
func (s *Shard) LoadFence(ctx context.Context, a *Append) error {
	if a.transaction == 0 || s.abortFence.Load() != nil {
		return nil
	}
	f, err := cleaned.LoadFence(ctx, s.opts.State)
	s.abortFence.CompareAndSwap(nil, f)
	return err
}

// Transactional reports whether the rows belong to a transaction.
func (a *Append) Transactional() bool { return a.transaction != 0 }

// checkFence refuses a transaction that has ended. The append lock is held.
func (s *Shard) checkFence(n txn.Number) error {
	if n != 0 && s.abortFence.Load().Covers(n) {
		return fmt.Errorf("%w: it ended before this batch could be stored", txn.ErrState)
	}
	return nil
}

// ConfirmFence responds to the auditor's request for each of a writer's shards that has not yet done
// so. It makes no query unless an auditor is waiting.
func (t *Topics) ConfirmFence(ctx context.Context, state catalog.StateStore, shards []*Shard) error {
	f, err := cleaned.DecodeFence(t.witness.AbortFence())
	if err != nil || f.Request == 0 || len(shards) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shards[0].opts.extend(confirmTimeout))
	defer cancel()
	keys := []string{statetable.WitnessAborts}
	for _, s := range shards {
		keys = append(keys, s.confirmationKey(f))
	}
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return err
	}
	if current, err := cleaned.DecodeFence(found[statetable.WitnessAborts].Value); err != nil || !current.Equal(f) {
		return err
	}
	var errs []error
	for _, s := range shards {
		_, confirmed := found[s.confirmationKey(f)]
		_, stopped := s.log.Term()
		if !confirmed && !stopped && ctx.Err() == nil {
			errs = append(errs, s.confirmFence(ctx, f))
		}
	}
	return errors.Join(errs...)
}

func (s *Shard) confirmationKey(f *cleaned.Fence) string {
	term, _ := s.log.Term()
	return f.ConfirmationKey(s.opts.Chain, term)
}

func (s *Shard) confirmFence(ctx context.Context, f *cleaned.Fence) error {
	// The fence changes under the append lock, so each batch is either published here or checked against it.
	published, err := s.log.PublishAll(ctx, func() { s.abortFence.Store(f) })
	if err != nil {
		return err
	}
	_, err = s.opts.State.UpdateState(ctx, catalog.StateChange{
		Key: s.confirmationKey(f), Value: strconv.AppendUint(nil, uint64(published), 10), Expect: catalog.AnyVersion,
	})
	return err
}
