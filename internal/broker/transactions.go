package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/server/access"
)

// OpenTransactions visits the open Kafka transactions of all coordinators with their ages, oldest first.
// Unless id is empty, it visits that transactional ID's, or returns txn.ErrNotOpen.
func (s *Session) OpenTransactions(ctx context.Context, id string, visit func(txn.Producer, time.Duration)) error {
	if err := s.Authorize(access.View); err != nil {
		return err
	}
	heads, err := txn.ReadHeads(ctx, s.State())
	if err != nil {
		return err
	}
	found := false
	wanted := slices.DeleteFunc(heads.Running(), func(r txn.Running) bool { return id != "" && r.ID != id })
	err = txn.EachOpen(ctx, s.State(), wanted, func(p txn.Producer) error {
		found = true
		visit(p, max(heads.Now.Sub(p.Started), 0))
		return nil
	})
	if err == nil && id != "" && !found {
		return fmt.Errorf("%w: transactional ID %.200q", txn.ErrNotOpen, id)
	}
	return err
}

// AbortTransaction ends a transaction as its timeout would. It needs no coordinator.
func (s *Session) AbortTransaction(ctx context.Context, id string, n txn.Number) error {
	if err := cmp.Or(s.Authorize(access.Admin), s.CheckChange()); err != nil {
		return err
	}
	was, err := txn.Abort(ctx, s.catalog, id, n)
	s.outcomes.Wake()
	// An ID can have bytes that the catalog does not store as text.
	return s.record(ctx, event{eventTransactionAbort, printable.Name(id), fmt.Sprintf("transaction %d aborted", cmp.Or(n, was.Number))}, err)
}
