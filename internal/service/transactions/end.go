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
		switch err := p.Check(from); {
		case err != nil && b.Now.Sub(b.Head.Rebuilt) < IDRetention: // Flink would restart forever on ErrProducerID
			return fmt.Errorf("transactional ID %q was replaced, or dropped by a rebuild: %w", from.ID, txn.ErrFenced)
		case err != nil:
			return err
		case commit && b.inDoubt(p) && (p.Consumes || b.Head.Promoted): // a mere restart must not fence Flink, which cannot start again
			return b.fence(p, requestsInDoubt)
		case p.State == txn.CompleteCommit && commit:
			return b.checkRows(p)
		case p.State == txn.CompleteAbort && !commit:
			return nil
		case p.State != txn.Ongoing:
			return fmt.Errorf("%w: transactional ID %q is in state %s", txn.ErrState, p.ID, p.State)
		case b.lane.predates(s.conn, p):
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
	}}
	if err := s.submit(ctx, r); err != nil || !commit {
		return err
	}
	return s.broker.Parts().Cuts.Await(ctx, r.head)
}

// predates reports whether a connection could deliver the delayed end of an earlier transaction (KAFKA-17754).
func (l *lane) predates(conn Connection, p *txn.Producer) bool {
	if k := l.known[p.ID]; k != nil && k.number == p.Number {
		return conn.serial < k.newest
	}
	return l.clock(conn.accepted).Before(p.Started) // another coordinator began it
}

func (b *batch) commit(p *txn.Producer) error {
	if err := b.checkRows(p); err != nil {
		return err
	}
	running, _ := b.Head.Find(p.Number)
	var offsets []txn.Pending
	for _, key := range p.PendingKeys() {
		pending, ok := b.pending[key]
		if !ok || running.Incomplete && pending.Topics == nil {
			return b.fence(p, offsetsLost)
		}
		offsets = append(offsets, pending)
	}
	b.Commit(p, offsets...)
	b.Put(p)
	b.committed = append(b.committed, offsets...)
	return nil
}
