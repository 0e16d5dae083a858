package txn

import (
	"context"
	"errors"
	"log/slog"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
)

// LogTimeouts reports transactions that were aborted at their deadline.
func LogTimeouts(ctx context.Context, log *slog.Logger, aborted []Producer) {
	for _, p := range aborted {
		log.InfoContext(ctx, "aborted a transaction that exceeded its timeout", "transactional_id", p.ID, "timeout", p.Timeout)
	}
}

// Sweep aborts and returns the transactions that no coordinator ends. After a database failover it also voids
// the lost ones, at whose rows readers would wait forever. Call it only if the deployment uses transactions.
// With nothing to do it makes two queries.
func Sweep(ctx context.Context, cat Catalog) ([]Producer, error) {
	session, err := cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	heads, err := ReadHeads(ctx, statetable.Of(cat))
	if err != nil {
		return nil, err
	}
	return SweepHeads(ctx, cat, session, heads)
}

// SweepHeads is Sweep for a caller that has made those queries.
func SweepHeads(ctx context.Context, cat Catalog, session catalog.Session, heads *Heads) (aborted []Producer, failures error) {
	for _, h := range heads.Lanes {
		due, _ := h.abandoned(heads.Now)
		if h.Next != 0 && h.Session == session && due == nil {
			continue
		}
		var late []Producer
		err := Change(ctx, cat, h.Lane, func(ctx context.Context, u *Update) (err error) {
			due, cause := u.Head.abandoned(u.Now)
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
