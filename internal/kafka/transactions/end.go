package transactions

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// End commits or aborts the producer's transaction. Repeating it succeeds until the next one begins.
func (s *Session) End(ctx context.Context, from txn.Identity, commit bool) error {
	grant, err := s.checkID(from.ID, toProduce)
	if err != nil {
		return err
	}
	var ended txn.Number
	r := &request{id: from.ID, commits: commit, producerID: from.ProducerID, apply: func(b *batch, p *txn.Producer) error {
		if b.pruned[from.ID] { // success cannot be verified, and any other error would fail a restored Flink job
			return fmt.Errorf("transactional ID %q has finished, and later IDs have replaced it: %w", from.ID, txn.ErrFenced)
		}
		if err := s.checkSender(b, p, from, commit); err != nil {
			return b.refuseEnd(p, from, err)
		}
		ended = p.Number
		return s.end(b, p, grant, commit)
	}}
	if err := s.submit(ctx, r); err != nil {
		return err
	}
	if !commit {
		return nil
	}
	s.attempts.noteCommit(from, s.conn, ended)
	return s.broker.Parts().Cuts.Await(ctx, r.head)
}

// refuseEnd chooses the error for a sender that is not the ID's producer. Flink repeats the commits of
// every checkpoint that it restores. It continues after ErrFenced, and fails on ErrProducerID and ErrLost.
func (b *batch) refuseEnd(p *txn.Producer, from txn.Identity, err error) error {
	epochLost := from.ProducerID == p.ProducerID && from.Epoch > p.Epoch && b.unchecked(p)
	if epochLost {
		return fmt.Errorf("transactional ID %q has no epoch %d: %w", p.ID, from.Epoch, txn.ErrLost)
	}
	// With pooled IDs, Flink takes an epoch per checkpoint, and uses them up within weeks.
	retired := p.Retired != 0 && from.ProducerID == p.Retired
	if retired && errors.Is(err, txn.ErrProducerID) {
		return fmt.Errorf("transactional ID %q: %w", from.ID, txn.ErrFenced)
	}
	// The rebuild has undone nothing in this lane, or a new producer has accepted that.
	recentlyRebuilt := b.Now.Sub(b.Head.Rebuilt) < IDRetention
	mayLackID := !p.Exists() && b.InDoubt()
	if recentlyRebuilt && !mayLackID && errors.Is(err, txn.ErrProducerID) {
		return fmt.Errorf("transactional ID %q was replaced, or dropped by a rebuild: %w", from.ID, txn.ErrFenced)
	}
	return err
}

// end decides the current producer's request to commit or abort.
func (s *Session) end(b *batch, p *txn.Producer, grant broker.Grant, commit bool) error {
	admitted := s.admit(b, p)
	repeatsCommit := commit && p.State == txn.CompleteCommit
	repeatsAbort := !commit && p.State == txn.CompleteAbort
	if repeatsCommit || repeatsAbort {
		return nil
	}
	if !admitted {
		return ErrOldConnection
	}
	if !commit && s.attempts.failedToBegin(p) {
		return nil
	}
	if p.State != txn.Ongoing {
		kind := txn.ErrState
		if commit && b.unchecked(p) {
			kind = txn.ErrLost // the session change may have lost its begin after all, and Flink skips ErrState
		}
		return fmt.Errorf("%w: transactional ID %q is in state %s", kind, p.ID, p.State)
	}
	if err := s.checkCovers(grant, *p); err != nil {
		return err
	}
	if commit {
		return b.commit(p)
	}
	b.Abort(p)
	b.Put(p)
	return nil
}

// commit ends p's transaction with all its rows and offsets, or fences p if some may be missing.
func (b *batch) commit(p *txn.Producer) error {
	if err := b.checkRows(p); err != nil {
		return err
	}
	running, _ := b.Head.Find(p.Number)
	var offsets []txn.Pending
	for _, key := range p.PendingKeys() {
		pending, ok := b.pending[key]
		// AddOffsets stores an empty record. A failover may have lost the request that filled it.
		mayLackOffsets := running.InDoubt() && pending.Topics == nil
		if !ok || mayLackOffsets {
			return b.fence(p, txn.OffsetsInDoubt)
		}
		offsets = append(offsets, pending)
	}
	b.Commit(p, offsets...)
	b.Put(p)
	b.committed = append(b.committed, offsets...)
	return nil
}
