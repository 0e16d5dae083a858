package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Unrecoverable is what accept-loss --mirror deletes.
type Unrecoverable struct {
	Spans []LostSpan `json:"spans"`
	Rows  uint64     `json:"rows"`
	// HeldKeys were kept by a rebuild that could not publish their rows.
	HeldKeys []mirrortable.KeyID `json:"held_keys"`

	heldVersion int64
}

// LostSpan is a chain's mirrored rows from the first damaged one on.
type LostSpan struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	First segment.Seq   `json:"first"`
	Last  segment.Seq   `json:"last"`
	Rows  uint64        `json:"rows"`
	// Kept counts the intact mirrored rows before First, which the next owner publishes.
	Kept uint64 `json:"kept_rows"`
	Why  string `json:"why"`
}

// FindLoss verifies all mirrored rows. It changes nothing, and fails if it cannot be sure.
func FindLoss(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (*Unrecoverable, error) {
	if err := witness.Verify(ctx, cat, classes); err != nil {
		return nil, err
	}
	table := cat.Mirror()
	status, err := table.Status(ctx)
	if err != nil {
		return nil, err
	}
	loss := &Unrecoverable{Spans: []LostSpan{}}
	for _, c := range status.Chains() {
		span, err := findLostSpan(ctx, cat, table, classes, c)
		if err != nil {
			return nil, fmt.Errorf("verify the mirrored rows of chain %s: %w", c, err)
		}
		if span != nil {
			loss.Spans, loss.Rows = append(loss.Spans, *span), loss.Rows+span.Rows
		}
	}
	held, version, err := HeldKeys(ctx, cat)
	loss.HeldKeys, loss.heldVersion = append([]mirrortable.KeyID{}, held...), version
	return loss, err
}

// findLostSpan returns nil unless two independent reads find the same damage.
func findLostSpan(ctx context.Context, cat catalog.Catalog, table mirrortable.Store, classes objstore.Classes, c segment.Chain) (*LostSpan, error) {
	first, err := NewKeyring(classes).Verify(ctx, cat, table, c)
	if first == nil {
		return nil, err
	}
	row, err := cat.Chain(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := checkAbandoned(ctx, cat, table, classes, &row); err != nil {
		return nil, err
	}
	damage, err := NewKeyring(classes).Verify(ctx, cat, table, c)
	if damage == nil {
		return nil, err
	}
	if damage.From != first.From || damage.Next != first.Next {
		return nil, fmt.Errorf("%w: two reads found different damage; nothing was changed, so try again", catalog.ErrConflict)
	}
	return &LostSpan{
		Epoch: c.Epoch, Shard: c.Shard, First: damage.From, Last: damage.Next - 1, Rows: uint64(damage.Next - damage.From),
		Kept: uint64(damage.From - row.NextSeq), Why: damage.Cause.Error(),
	}, nil
}

// checkAbandoned fails if the rows can still reach the log without their pieces.
func checkAbandoned(ctx context.Context, cat catalog.Catalog, table mirrortable.Store, classes objstore.Classes, row *catalog.ChainRow) error {
	status, err := table.Status(ctx)
	if err != nil {
		return err
	}
	ownersRows := func(e mirrortable.Extent) bool { return e.Chain == row.Chain && e.Term == row.Term }
	if status.Now.Before(row.LeaseEnd) && slices.ContainsFunc(status.Extents, ownersRows) {
		return fmt.Errorf("%w: they are damaged, but their writer holds the lease and may still publish them from its disk; nothing was changed, so try again once a takeover has halted", catalog.ErrConflict)
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	epoch := catalog.EpochIn(epochs, row.Epoch)
	if epoch == nil {
		return catalog.NoTopology(row.Epoch)
	}
	set, err := classes.Set(string(epoch.Class))
	if err != nil {
		return err
	}
	slot := segment.SlotKey(row.Chain, row.AbsorbedEnd)
	switch _, err := set.First().Head(ctx, slot); {
	case err == nil:
		return fmt.Errorf("%w: the uploaded segment %s may hold them; nothing was changed, so start the shard's writer first", catalog.ErrConflict, slot)
	case !errors.Is(err, objstore.ErrNotFound):
		return err
	}
	return nil
}

// Accept deletes the damaged rows and releases the held keys. Each event is recorded first, so
// that no loss goes unreported; after a crash, a second run records it again.
func (l *Unrecoverable) Accept(ctx context.Context, cat catalog.Catalog) error {
	table := cat.Mirror()
	for _, s := range l.Spans {
		c := segment.Chain{Epoch: s.Epoch, Shard: s.Shard}
		subject := fmt.Sprintf("mirrored rows %d.%d to %d.%d of shard %d", s.Epoch, s.First, s.Epoch, s.Last, s.Shard)
		if err := cat.Audit(ctx, catalog.AuditLoss, subject, s.Why); err != nil {
			return err
		}
		if err := skipLostOffsets(ctx, cat, s); err != nil {
			return fmt.Errorf("record the loss of the %s for topics: %w", subject, err)
		}
		if err := recordAccepted(ctx, cat, c); err != nil {
			return fmt.Errorf("record the loss of the %s for their writer: %w", subject, err)
		}
		if err := table.Discard(ctx, c, s.First); err != nil {
			return fmt.Errorf("delete the %s: %w", subject, err)
		}
	}
	if len(l.HeldKeys) == 0 {
		return nil
	}
	if err := cat.Audit(ctx, catalog.AuditLoss, "mirrored rows from before a rebuild", fmt.Sprintf("their keys (%d) are released for deletion", len(l.HeldKeys))); err != nil {
		return err
	}
	if _, err := cat.UpdateState(ctx, catalog.StateChange{Key: HeldState, Delete: true, Expect: l.heldVersion}); err != nil {
		return err
	}
	// After a crash here the keys wait for their daily check.
	return checkOrphans(ctx, cat, l.HeldKeys)
}

func acceptedKey(c segment.Chain, term segment.Term) string {
	return fmt.Sprintf("%s%s@%d", statetable.SessionDiscarded, c, term)
}

// recordAccepted makes the rows' writer keep its copy, should its disk return. Only the term of a
// chain's last slot can have mirrored rows.
func recordAccepted(ctx context.Context, cat catalog.Catalog, c segment.Chain) error {
	row, err := cat.Chain(ctx, c)
	if err != nil {
		return err
	}
	record := catalog.StateChange{Key: acceptedKey(c, row.LastTerm), Value: []byte("{}"), Expect: catalog.AnyVersion}
	_, err = cat.UpdateState(ctx, record)
	return err
}

// LossAccepted reports whether Accept has deleted mirrored rows of a term.
func LossAccepted(ctx context.Context, state catalog.StateStore, c segment.Chain, term segment.Term) (bool, error) {
	_, err := state.GetState(ctx, acceptedKey(c, term))
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// skipLostOffsets keeps partitions from reusing the offsets of rows that consumers may have seen.
func skipLostOffsets(ctx context.Context, cat catalog.Catalog, s LostSpan) error {
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	row, err := cat.Chain(ctx, segment.Chain{Epoch: s.Epoch, Shard: s.Shard})
	if err != nil {
		return err
	}
	loss := topic.OffsetGap{At: segment.Pos{Epoch: s.Epoch, Seq: s.First}, Shard: s.Shard, Term: row.LastTerm}
	if top := catalog.EpochIn(epochs, s.Epoch); top != nil {
		loss.Shards = top.Shards
	}
	return topic.RecordLoss(ctx, cat, loss)
}

// checkOrphans schedules the auditor's check of keys that the catalog does not list. Purges wait for it.
func checkOrphans(ctx context.Context, cat catalog.Catalog, ids []mirrortable.KeyID) error {
	for _, id := range ids {
		if err := cat.Arm(ctx, catalog.DutyOrphan, KeyObject(id), segment.ClassStandard, 0); err != nil {
			return err
		}
	}
	return nil
}
