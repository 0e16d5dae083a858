package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// afterRebuild is how long every shard counts as outstanding after a rebuild, which loses the marks.
const afterRebuild = 7 * 24 * time.Hour

// afterDismissal is how long a dismissed disk has to return after all.
const afterDismissal = 30 * 24 * time.Hour

// HoldFor is how long a writer keeps quarantined rows that it presumes to be unacknowledged.
const HoldFor = 7 * 24 * time.Hour

// NoteHeld is the change that makes a disk outstanding for HoldFor, without reporting a failover.
func NoteHeld() catalog.StateChange {
	return catalog.StateChange{Key: statetable.SessionHeld, Value: []byte("{}"), Expect: catalog.AnyVersion}
}

// Dismiss is Resolve for a disk that an operator believes to be lost.
func (f Failover) Dismiss(ctx context.Context, state catalog.StateStore) error {
	if _, err := state.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildDismissed, Value: []byte(f.Writer.String()), Expect: catalog.AnyVersion}); err != nil {
		return fmt.Errorf("dismiss the failover of chain %s: %w", f.Chain(), err)
	}
	return Resolve(ctx, state, f.Chain(), f.Writer)
}

func updatedAfter(ctx context.Context, state catalog.StateStore, key string, t time.Time) (bool, error) {
	r, err := state.GetState(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return r.Updated.After(t), err
}

// Outstanding describes the disks that may have acknowledged rows which no running writer is about
// to publish. While there is one, deletes must stay recorded by name.
type Outstanding struct {
	exists bool
}

// Any reports whether there is such a disk.
func (o Outstanding) Any() bool { return o.exists }

// OutstandingDisks reads marks, failovers and dismissals in the order in which they replace each other.
func OutstandingDisks(ctx context.Context, cat catalog.Catalog) (Outstanding, error) {
	o := Outstanding{}
	now, err := cat.Now(ctx)
	if err != nil {
		return o, err
	}
	rebuilt, err := updatedAfter(ctx, cat, statetable.Generation, now.Add(-afterRebuild))
	if err != nil {
		return o, err
	}
	marks, err := holders(ctx, cat, statetable.Local)
	var rows []catalog.ChainRow
	if len(marks) > 0 {
		rows, err = cat.Chains(ctx)
	}
	if err != nil {
		return o, err
	}
	for _, h := range marks {
		i := slices.IndexFunc(rows, func(row catalog.ChainRow) bool { return row.Chain == h.Chain() })
		if i < 0 || !h.isPublishing(&rows[i], now) {
			o.exists = true
		}
	}
	failovers, err := List(ctx, cat)
	if err != nil {
		return o, err
	}
	dismissed, err := updatedAfter(ctx, cat, statetable.RebuildDismissed, now.Add(-afterDismissal))
	if err != nil {
		return o, err
	}
	held, err := updatedAfter(ctx, cat, statetable.SessionHeld, now.Add(-HoldFor))
	o.exists = o.exists || rebuilt || len(failovers) > 0 || dismissed || held
	return o, err
}

// isPublishing reports whether h owns its chain, and has no backlog from before a restart.
func (h Holder) isPublishing(row *catalog.ChainRow, now time.Time) bool {
	holdsLease := h.Writer == row.Owner && now.Before(row.LeaseEnd)
	noOlderBacklog := h.Term >= row.Term || row.LastTerm >= row.Term
	return holdsLease && noOlderBacklog
}

// MayResume reports whether a restart can still publish acknowledged rows in a chain: those of its
// owner, or of the previous one if the takeover did not get as far as its first slot.
func MayResume(ctx context.Context, cat SessionCatalog, row *catalog.ChainRow) (bool, error) {
	marks, err := soleHolders(ctx, cat, row)
	fenced := row.LastTerm >= row.Term
	return slices.ContainsFunc(marks, func(h Holder) bool { return h.Writer == row.Owner || !fenced }), err
}

// SessionCatalog is what the readers of mirror marks need, besides a state store.
type SessionCatalog = catalog.Catalog

// soleHolders returns the disks that may have the only copy of some rows of a chain: local rows, or
// mirrored ones that the database may have lost.
func soleHolders(ctx context.Context, cat SessionCatalog, row *catalog.ChainRow) ([]Holder, error) {
	sole, err := holders(ctx, cat, statetable.Local+row.Chain.String())
	if err != nil {
		return nil, err
	}
	marks, err := MirrorMarks(ctx, cat, row.Chain, row.Term+1)
	for _, m := range marks {
		if m.InDoubt {
			sole = append(sole, m.Holder)
		}
	}
	return sole, err
}

func holders(ctx context.Context, state catalog.StateStore, prefix string) ([]Holder, error) {
	records, err := catalog.AllState(ctx, state, prefix)
	if err != nil {
		return nil, fmt.Errorf("list the writers with local rows: %w", err)
	}
	marks := make([]Holder, len(records))
	for i, r := range records {
		if err := json.Unmarshal(r.Value, &marks[i]); err != nil {
			return nil, unreadable(r.Key, err)
		}
	}
	return marks, nil
}
