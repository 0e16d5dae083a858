package transactions

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/state/txn"
)

// End commits or aborts the producer's transaction. Repeating it succeeds until the next one begins.
func (s *Session) End(ctx context.Context, from txn.Identity, commit bool) error {
	rights, err := s.checkID(from.ID, access.Append)
	if err != nil {
		return err
	}
	r := &request{id: from.ID, commits: commit, apply: func(b *batch, p *txn.Producer) error {
		if err := b.checkSender(p, from); err != nil {
			return err
		}
		return s.end(b, p, rights, commit)
	}}
	if err := s.submit(ctx, r); err != nil {
		return err
	}
	if !commit {
		return nil
	}
	return s.broker.Parts().Cuts.Await(ctx, r.head)
}

// checkSender refuses to end a transaction for anyone but the ID's current producer.
func (b *batch) checkSender(p *txn.Producer, from txn.Identity) error {
	err := p.Check(from)
	if err == nil {
		return nil
	}
	// A rebuild drops every ID, and Flink would restart forever on ErrProducerID.
	recentlyRebuilt := b.Now.Sub(b.Head.Rebuilt) < IDRetention
	if recentlyRebuilt {
		return fmt.Errorf("transactional ID %q was replaced, or dropped by a rebuild: %w", from.ID, txn.ErrFenced)
	}
	return err
}

// end decides the current producer's request to commit or abort.
func (s *Session) end(b *batch, p *txn.Producer, rights access.Rights, commit bool) error {
	if commit && b.commitInDoubt(p) {
		return b.fence(p, requestsInDoubt)
	}
	repeatsCommit := commit && p.State == txn.CompleteCommit
	if repeatsCommit {
		return b.checkRows(p)
	}
	repeatsAbort := !commit && p.State == txn.CompleteAbort
	if repeatsAbort {
		return nil
	}
	if p.State != txn.Ongoing {
		return fmt.Errorf("%w: transactional ID %q is in state %s", txn.ErrState, p.ID, p.State)
	}
	if b.lane.predates(s.conn, p) {
		return ErrOldConnection
	}
	if err := s.checkCovers(rights, *p); err != nil {
		return err
	}
	if commit {
		return b.commit(p)
	}
	b.Abort(p)
	b.Put(p)
	return nil
}

// predates reports whether a connection could deliver the delayed end of an earlier transaction (KAFKA-17754).
func (l *lane) predates(conn Connection, p *txn.Producer) bool {
	if k := l.known[p.ID]; k != nil && k.number == p.Number {
		return conn.serial < k.newest
	}
	return l.clock(conn.accepted).Before(p.Started) // another coordinator began it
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
		mayLackOffsets := running.Incomplete && pending.Topics == nil
		if !ok || mayLackOffsets {
			return b.fence(p, offsetsLost)
		}
		offsets = append(offsets, pending)
	}
	b.Commit(p, offsets...)
	b.Put(p)
	b.committed = append(b.committed, offsets...)
	return nil
}
