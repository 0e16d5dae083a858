package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// NewReceipt returns the receipt to pass to erasure.PrepareReceipt. Call it after checking the caller's rights.
func (s *Session) NewReceipt(kind erasure.Kind, reference string, selection uint64) erasure.Receipt {
	random := fmt.Sprintf("%08x", uint32(xxhash.Sum64String(s.opts.NewID())))
	return erasure.Receipt{ID: random, Kind: kind, Reference: reference, Selection: selection, RequestedBy: s.requester()}
}

// ErrNoReceipt means that the caller can see no receipt with an ID.
var ErrNoReceipt = errors.New("no such receipt")

// ReceiptQuery selects a page of receipts. Empty fields select all.
type ReceiptQuery struct {
	ID, Reference, State string
	// After is the ID of the previous page's last receipt.
	After string
	Limit int
}

// ReceiptPage lists receipts, newest first.
type ReceiptPage struct {
	Receipts []erasure.Receipt
	More     bool
	// Now is the catalog's time, which decides whether one is overdue.
	Now time.Time
}

// Receipts needs the scope view, read or admin. A limited token sees only those of its own requests.
func (s *Session) Receipts(ctx context.Context, q ReceiptQuery) (page ReceiptPage, _ error) {
	rights, err := s.Rights(access.Admin)
	if errors.Is(err, access.ErrForbidden) {
		rights, err = s.Rights(access.View)
	}
	if err != nil {
		return page, err
	}
	state := erasure.State(q.State)
	if state != "" && state != erasure.Pending && state != erasure.Partial && state != erasure.Complete {
		return page, fmt.Errorf("%w: state %.64q: use pending, partial or complete", ErrInvalid, q.State)
	}
	all, err := s.receiptsFor(ctx, q)
	if err != nil {
		return page, err
	}
	all = slices.DeleteFunc(all, func(r erasure.Receipt) bool {
		foreign := rights.Limited() && r.RequestedBy != s.requester()
		return foreign || !matchesIfSet(q.ID, r.ID) || !matchesIfSet(q.Reference, r.Reference) || !matchesIfSet(state, r.State)
	})
	if q.ID != "" && len(all) == 0 {
		return page, fmt.Errorf("%w: %.64q; see strandline receipts ls", ErrNoReceipt, q.ID)
	}
	page.Receipts, page.More = all[:min(len(all), q.Limit)], len(all) > q.Limit
	page.Now, err = s.catalog.Now(ctx)
	return page, err
}

func matchesIfSet[T ~string](want, got T) bool { return want == "" || want == got }

// receiptsFor applies the query's ID or its After.
func (s *Session) receiptsFor(ctx context.Context, q ReceiptQuery) ([]erasure.Receipt, error) {
	if q.ID != "" {
		return erasure.Find(ctx, s.State(), q.ID)
	}
	all, err := erasure.Receipts(ctx, s.State())
	if err != nil {
		return nil, err
	}
	if q.After == "" {
		return all, nil
	}
	if i := slices.IndexFunc(all, func(r erasure.Receipt) bool { return r.ID == q.After }); i >= 0 {
		return all[i+1:], nil
	}
	return slices.DeleteFunc(all, func(r erasure.Receipt) bool { return r.ID > q.After }), nil // it was pruned, and IDs start with their time
}
