package txn

import (
	"context"
	"errors"
	"log/slog"

	"github.com/strandline/strandline/catalog"
)

// LogTimeouts reports transactions that were aborted at their deadline.
func LogTimeouts(ctx context.Context, log *slog.Logger, aborted []Producer) {
	for _, p := range aborted {
		log.InfoContext(ctx, "aborted a transaction that exceeded its timeout", "transactional_id", p.ID, "timeout", p.Timeout)
	}
}

// Sweep aborts and returns the transactions that no coordinator will end. After a database failover it also voids
// the lost ones, at whose rows readers would wait forever. Call it only if the deployment uses transactions.
// With nothing to do it makes two queries.
func Sweep(ctx context.Context, cat catalog.Catalog) ([]Producer, error) {
	session, err := cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	// An unreadable lane appears unused, so SweepHeads tries to change it and reports that failure.
	heads, _, err := readLanes(ctx, cat)
	if err != nil {
		return nil, err
	}
	return SweepHeads(ctx, cat, session, heads)
}

// SweepHeads is Sweep for a caller that has made those queries.
func SweepHeads(ctx context.Context, cat catalog.Catalog, session catalog.Session, heads *Heads) (aborted []Producer, failures error) {
	found, failures := readUnserved(ctx, cat, heads)
	for _, h := range heads.Lanes {
		due, _ := h.abandoned(heads.Now, found[h.Lane])
		if h.Next != 0 && h.Session == session && due == nil && !h.beginsGrace(heads.Now, found[h.Lane]) {
			continue
		}
		var late []Producer
		err := Change(ctx, cat, h.Lane, func(ctx context.Context, u *Update) (err error) {
			if u.Head.beginsGrace(u.Now, found[h.Lane]) {
				u.Head.Unserved = found[h.Lane]
				u.Confirm()
			}
			due, cause := u.Head.abandoned(u.Now, found[h.Lane])
			late, err = ReadOpen(ctx, u.state, due)
			for _, p := range late {
				u.Fence(p, cause)
			}
			return err
		})
		if failures = errors.Join(failures, err); err == nil {
			aborted = append(aborted, late...)
		}
	}
	return aborted, failures
}
