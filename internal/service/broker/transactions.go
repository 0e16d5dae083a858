package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/state/txn"
)

// OpenTransactions returns the open Kafka transactions of all coordinators, oldest first, and the
// catalog's time. Unless id is empty, it returns that transactional ID's, or txn.ErrNotOpen.
func (s *Session) OpenTransactions(ctx context.Context, id string) (_ []txn.Producer, now time.Time, _ error) {
	if err := s.Authorize(access.View); err != nil {
		return nil, now, err
	}
	heads, err := txn.ReadHeads(ctx, s.State())
	if err != nil {
		return nil, now, err
	}
	open, err := txn.ReadOpen(ctx, s.State(), slices.DeleteFunc(heads.Running(), func(r txn.Running) bool { return id != "" && r.ID != id }))
	if err == nil && id != "" && len(open) == 0 {
		err = fmt.Errorf("%w: transactional ID %.200q", txn.ErrNotOpen, id)
	}
	return open, heads.Now, err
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
