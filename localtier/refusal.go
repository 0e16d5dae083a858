package localtier

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Refusal returns why the shard accepts no rows at all, or nil.
func (s *shardLog) Refusal() error {
	if err := s.progress.refusal(); err != nil {
		return err
	}
	if err := s.witness.Stale(); err != nil {
		return err
	}
	if err := s.wal.Err(); err != nil {
		return s.sequencer.poisoned(err)
	}
	return s.leaseRefusal()
}

// refusal returns why the shard's service has ended, or nil.
func (p *progress) refusal() error {
	if !p.over.Load() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.epoch != nil && (p.stopped == nil || errors.Is(p.stopped, ErrClosed)):
		return p.epoch
	case p.stopped != nil:
		return p.stopped
	case p.closing:
		return ErrClosed
	}
	return nil
}

// leaseRefusal fails once the lease has ended. A local acknowledgement is a promise about this disk
// only, and the chain may then continue on another.
func (s *shardLog) leaseRefusal() error { return s.leaseRefusalAt(s.now()) }

func (s *shardLog) leaseRefusalAt(now time.Time) error {
	if s.cfg.AckAfterLease || s.lease.GoodAt(now) {
		return nil
	}
	return &ShardError{
		Chain: s.chain, Dir: s.dir, Doing: "acknowledge", Kind: ErrLeaseLost,
		Next: fmt.Sprintf("it expired at %s; appends resume once the catalog renews it", s.lease.End().Format(time.RFC3339)),
	}
}

// confirmOwner returns a *NotOwnerError if the chain was taken over without this writer noticing.
func (s *shardLog) confirmOwner(ctx context.Context, stream string) error {
	if err := s.ownSlot.await(ctx); err != nil {
		return err
	}
	row, err := s.catalog.Chain(ctx, s.chain)
	if err != nil {
		return fmt.Errorf("read the chain row: %w", err)
	}
	if row.Term > s.term {
		return &NotOwnerError{Stream: stream, Shard: s.chain.Shard, Owner: row.Address}
	}
	if s.ownSlot.missing() { // it has stopped before its first slot
		return s.StoppedBy()
	}
	return nil
}
