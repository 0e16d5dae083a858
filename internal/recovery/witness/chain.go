package witness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// CheckHead reads a chain's head and then its row, and fails if the row is behind.
func CheckHead(ctx context.Context, cat catalog.Catalog, store *objstore.Store, c segment.Chain) (catalog.ChainRow, error) {
	key := segment.HeadKey(c)
	body, _, err := store.ReadAll(ctx, key, segment.MaxHeadBytes)
	missing := errors.Is(err, objstore.ErrNotFound) // no slot has been deleted yet
	if err != nil && !missing {
		return catalog.ChainRow{}, fmt.Errorf("read the head of chain %s: %w", c, err)
	}
	row, err := cat.Chain(ctx, c)
	if err != nil {
		return row, fmt.Errorf("read the chain row: %w", err)
	}
	if missing {
		return row, nil
	}
	head, err := segment.DecodeHead(body)
	if err != nil {
		return row, segment.InFile(err, key, 0)
	}
	return row, catalog.CheckHead(*head, row)
}

// ConfirmChain returns once a row that was only read is as durable as an acknowledged commit.
func ConfirmChain(ctx context.Context, cat catalog.Catalog, row *catalog.ChainRow) error {
	if err := statetable.Confirm(ctx, cat); err != nil {
		return err
	}
	now, err := cat.Chain(ctx, row.Chain)
	if err != nil {
		return fmt.Errorf("read the chain row: %w", err)
	}
	// That is no evidence of a stale catalog, because the lost commit may never have been acknowledged.
	if movedBack := catalog.CheckHead(cursors(row), now) != nil; movedBack {
		return fmt.Errorf("%w: a database failover undid the latest change of chain %s; try again", catalog.ErrUnavailable, row.Chain)
	}
	return nil
}

// Tail is the end of a chain.
type Tail struct {
	Row catalog.ChainRow
	// Unregistered counts the slots in the bucket that the catalog lacks. One is normal during an
	// upload or after a crash. More are not, because a slot is created only after its predecessor
	// is registered.
	Unregistered int

	first *segment.Footer // of the first of them
	moved bool            // another process registered a slot during the check, which therefore stopped
}

// HasRows reports whether the first unregistered slot holds rows.
func (t Tail) HasRows() bool { return t.first != nil && len(t.first.Chunks) > 0 }

// Incomplete returns an error if reads would omit acknowledged rows until the slots are replayed.
func (t Tail) Incomplete() error {
	if t.Unregistered < 2 {
		return nil
	}
	return fmt.Errorf("%w: chain %s lacks its slots from position %d on; start its writer or an auditor to register them again, or run `strandline rebuild` (see docs/recovery.md)",
		catalog.ErrRolledBack, t.Row.Chain, t.Row.AbsorbedEnd)
}

// CheckChain compares a chain's row with its head and with up to limit slots after its end. It
// fails if the catalog has lost something that replaying those slots cannot restore. Slots that
// the store lacks are looked up in the replicas.
func CheckChain(ctx context.Context, cat catalog.Catalog, store *objstore.Store, c segment.Chain, limit int, replicas ...*objstore.Store) (Tail, error) {
	row, err := CheckHead(ctx, cat, store, c)
	t := Tail{Row: row}
	if err != nil || row.Closed {
		return t, err
	}
	for t.Unregistered < limit {
		id := row.AbsorbedEnd + segment.ID(t.Unregistered)
		footer, err := readSlot(ctx, store, c, id)
		if err != nil {
			return t, err
		}
		if footer == nil {
			footer = readReplicas(ctx, replicas, c, id)
		}
		if footer == nil {
			return t, nil
		}
		// Only a row read after the slot can contradict it.
		if t.Row, err = cat.Chain(ctx, c); err != nil {
			return t, err
		}
		if slot := footer.Slot; slot.Term > t.Row.Term {
			return t, Stale("slot %d of chain %s was written in term %d, but the catalog's last term is %d", slot.ID, c, slot.Term, t.Row.Term)
		}
		if t.Row.AbsorbedEnd != row.AbsorbedEnd {
			return Tail{Row: t.Row, moved: true}, nil
		}
		t.Unregistered, t.first = t.Unregistered+1, cmp.Or(t.first, footer)
	}
	return t, nil
}

// checkForReads is CheckChain for a reader. A chain that advances during the check may be replaying
// lost slots, so it is checked again until it rests, or reaches a position that was found empty.
func checkForReads(ctx context.Context, cat catalog.Catalog, set objstore.Set, c segment.Chain) (Tail, error) {
	var empty segment.ID
	for ahead := segment.ID(0); ; ahead = 2*ahead + 1 {
		t, err := CheckChain(ctx, cat, set.First(), c, 2, set[1:]...)
		if err != nil || !t.moved {
			return t, err
		}
		if id := t.Row.AbsorbedEnd + ahead; empty == 0 {
			slot, err := readSlot(ctx, set.First(), c, id)
			if err != nil {
				return t, err
			}
			if t.Row, err = cat.Chain(ctx, c); err != nil {
				return t, err
			}
			switch {
			case slot == nil:
				empty = id
			case t.Row.AbsorbedEnd < id: // the catalog lacks this slot and the one before it
				return Tail{Row: t.Row, Unregistered: 2}, nil
			}
		}
		if empty != 0 && t.Row.AbsorbedEnd >= empty {
			return t, nil
		}
	}
}

// replicaPatience bounds how long an unreachable replica delays a check.
const replicaPatience = 500 * time.Millisecond

// readReplicas returns nil if no replica that responds has the slot.
func readReplicas(ctx context.Context, replicas []*objstore.Store, c segment.Chain, id segment.ID) *segment.Footer {
	optional := objread.Optional{Patience: replicaPatience}
	var tail objread.Tail
	err := objread.Any(ctx, replicas, func(replica *objstore.Store) error {
		return optional.Read(ctx, replica, func(ctx context.Context) (err error) {
			tail, err = objread.Footer(ctx, replica, slotAt(c, id))
			return err
		})
	})
	if err != nil {
		return nil
	}
	return tail.Footer
}

// readSlot returns nil if no valid slot is at the position.
func readSlot(ctx context.Context, store *objstore.Store, c segment.Chain, id segment.ID) (*segment.Footer, error) {
	tail, err := objread.Footer(ctx, store, slotAt(c, id))
	if objread.IsLost(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check the end of chain %s: %w", c, err)
	}
	return tail.Footer, nil
}

func slotAt(c segment.Chain, id segment.ID) objread.Object {
	return objread.Object{Key: segment.SlotKey(c, id), Identity: objread.SlotAt(c, id)}
}
