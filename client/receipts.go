package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"time"
)

// The states of a Receipt.
const (
	ReceiptPending  = "pending"
	ReceiptPartial  = "partial"
	ReceiptComplete = "complete"
)

// Receipt records an erasure or a purge. It has nothing that was searched for, and no name but those in LimitedTo.
type Receipt struct {
	ID        string `json:"id"`
	Reference string `json:"reference,omitempty"`
	// Kind is "erase", "purge", "trim" or "topic-delete".
	Kind        string    `json:"kind"`
	RequestedBy string    `json:"requested_by"`
	RequestedAt time.Time `json:"requested_at"`
	// Rows were erased or deleted by the request. RowsEstimated means that they could not all be counted.
	Rows          uint64 `json:"rows"`
	RowsEstimated bool   `json:"rows_estimated,omitempty"`
	// Superseded counts the older values of compacted keys that were erased too.
	Superseded uint64 `json:"superseded,omitempty"`
	// Unchecked counts the rows that may match, and that nobody has erased or reviewed since.
	Unchecked uint64 `json:"unchecked,omitempty"`
	Streams   int    `json:"streams"`
	// Deadline is when the rows should have left every bucket. A pending receipt is Overdue after it.
	Deadline time.Time `json:"deadline"`
	// State is ReceiptPending until the auditor has found no copy in any bucket. It is then ReceiptComplete
	// if all that the request named was searched, and otherwise ReceiptPartial.
	State   string `json:"state"`
	Overdue bool   `json:"overdue"`
	// Reasons say why it is not complete.
	Reasons     []ReceiptReason `json:"reasons,omitempty"`
	CheckedAt   time.Time       `json:"checked_at,omitzero"`
	CompletedAt time.Time       `json:"completed_at,omitzero"`
	// LimitedTo has the prefixes of a token that covered only a part of what the request named.
	LimitedTo []string `json:"limited_to,omitempty"`
	// Review is set if someone has reviewed rows that may match, and has kept them.
	Review *ReceiptReview `json:"review,omitempty"`
	// ResolvedBy is the receipt of the later request that erased, searched or reviewed the rest.
	ResolvedBy string `json:"resolved_by,omitempty"`
	// Buckets were checked, and Caveats are what the auditor could not verify about them.
	Buckets []string `json:"buckets,omitempty"`
	Caveats []string `json:"caveats,omitempty"`
	// NotCovered lists the places that can keep the rows even if the receipt is complete.
	NotCovered []string `json:"not_covered"`
}

// ReceiptReview records who has reviewed and kept some rows, and when.
type ReceiptReview struct {
	By   string    `json:"by"`
	At   time.Time `json:"at"`
	Rows uint64    `json:"rows"`
}

// ReceiptReason is why a receipt is pending or partial. Code is stable, such as "slots" or "versioning".
type ReceiptReason struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

// ReceiptOptions select receipts. Empty fields select all.
type ReceiptOptions struct {
	State, Reference string
}

// Receipts lists receipts, newest first. A limited token sees only those of its own requests.
func (c *Client) Receipts(ctx context.Context, o ReceiptOptions) iter.Seq2[Receipt, error] {
	return func(yield func(Receipt, error) bool) {
		for after := ""; ; {
			var page struct {
				Receipts []Receipt
				Next     string
			}
			q := url.Values{"state": {o.State}, "reference": {o.Reference}, "after": {after}, "limit": {"1000"}}
			if err := c.get(ctx, "list receipts", "/v1/receipts", q, &page); err != nil {
				yield(Receipt{}, err)
				return
			}
			for _, r := range page.Receipts {
				if !yield(r, nil) {
					return
				}
			}
			if after = page.Next; after == "" {
				return
			}
		}
	}
}

// FindReceipts returns the receipt with an ID, or else all with that reference, newest first. If
// there is none, the result is empty.
func (c *Client) FindReceipts(ctx context.Context, idOrReference string) ([]Receipt, error) {
	if idOrReference == "" {
		return nil, fmt.Errorf("find receipts: %w: pass an ID or a reference", ErrInvalid)
	}
	if looksLikeReceiptID(idOrReference) {
		var r Receipt
		err := c.get(ctx, "get receipt "+strconv.Quote(idOrReference), "/v1/receipts/"+segmentOf(idOrReference), nil, &r)
		if err == nil {
			return []Receipt{r}, nil
		}
		if p, ok := errors.AsType[*Problem](err); !ok || p.Code != "no-such-receipt" {
			return nil, err
		}
	}
	var found []Receipt
	for r, err := range c.Receipts(ctx, ReceiptOptions{Reference: idOrReference}) {
		if err != nil {
			return nil, err
		}
		found = append(found, r)
	}
	return found, nil
}

func looksLikeReceiptID(text string) bool {
	const start = "20060102T150405Z-"
	_, err := time.Parse(start, text[:min(len(text), len(start))])
	return err == nil
}
