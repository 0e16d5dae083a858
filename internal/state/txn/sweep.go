package txn

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/strandline/strandline/internal/state/statetable"
)

// maxOverdue keeps an update within catalog.MaxPage.
const maxOverdue = 200

// Overdue returns the first transactions whose deadline has passed.
func (h *Head) Overdue(now time.Time) (late []Running) {
	for _, r := range h.Open {
		if now.After(r.Deadline) && len(late) < maxOverdue {
			late = append(late, r)
		}
	}
	return late
}

// LogTimeouts reports transactions that were aborted at their deadline.
func LogTimeouts(ctx context.Context, log *slog.Logger, aborted []Producer) {
	for _, p := range aborted {
		log.InfoContext(ctx, "aborted a transaction that exceeded its timeout", "transactional_id", p.ID, "timeout", p.Timeout)
	}
}

// Sweep aborts and returns overdue transactions. After a database failover it also voids the lost ones,
// at whose rows readers would wait forever. Call it only if the deployment uses transactions.
// With nothing to do it makes two queries.
func Sweep(ctx context.Context, cat Catalog) (aborted []Producer, failures error) {
	session, err := cat.Session(ctx)
	if err != nil {
		return nil, err
	}
	heads, err := ReadHeads(ctx, statetable.Of(cat))
	if err != nil {
		return nil, err
	}
	for _, h := range heads.Lanes {
		if h.Next != 0 && h.Session == session && h.Overdue(heads.Now) == nil {
			continue
		}
		var late []Producer
		err := Change(ctx, cat, h.Lane, func(ctx context.Context, u *Update) (err error) {
			late, err = ReadOpen(ctx, u.state, u.Head.Overdue(u.Now))
			for _, p := range late {
				u.TimeOut(p)
			}
			return err
		})
		if failures = errors.Join(failures, err); err == nil {
			aborted = append(aborted, late...)
		}
	}
	return aborted, failures
}
