package witness

import (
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

// ReadHead returns nil if the chain has no head, because none of its slots has been deleted yet.
func ReadHead(ctx context.Context, store *objstore.Store, c segment.Chain) (*segment.Head, error) {
	key := segment.HeadKey(c)
	body, _, err := store.ReadAll(ctx, key, segment.MaxHeadBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the head of chain %s: %w", c, err)
	}
	head, err := segment.DecodeHead(body)
	if err != nil {
		return nil, segment.InFile(err, key, 0)
	}
	return head, nil
}

// CheckHead reads a chain's head and then its row, and fails if the row is behind.
func CheckHead(ctx context.Context, cat catalog.Catalog, store *objstore.Store, c segment.Chain) (catalog.ChainRow, error) {
	head, err := ReadHead(ctx, store, c)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	row, err := cat.Chain(ctx, c)
	if err != nil {
		return row, fmt.Errorf("read the chain row: %w", err)
	}
	if head == nil {
		return row, nil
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
	// Unregistered counts the slots in the bucket that the catalog lacks. One is normal during an upload or
	// after a crash. An owner stores more while a separate catalog is unavailable.
	Unregistered int

	last          *segment.Footer // of the last of them
	separate      bool            // see catalog.Server
	frozenStandby bool            // the catalog is a standby that did not advance in time
}

// HasRows reports whether the unregistered slots may hold rows.
func (t Tail) HasRows() bool { return t.Unregistered > 1 || t.last != nil && len(t.last.Chunks) > 0 }

// Incomplete returns an error if the catalog has lost slots, and reads would omit their rows until they are replayed.
// That is certain only for a catalog inside the process, whose writers create a slot after its predecessor is registered.
// It also fails for a standby that has stopped following its primary.
func (t Tail) Incomplete() error {
	if t.frozenStandby {
		return fmt.Errorf("%w: this standby lacks the newest uploads of shard %d and is not advancing; check the primary and its replication", catalog.ErrUnavailable, t.Row.Shard)
	}
	if t.Unregistered < 2 || t.separate {
		return nil
	}
	return fmt.Errorf("%w: chain %s lacks its slots from position %d on; start its writer or an auditor to register them again, or run `strandline rebuild` (see docs/recovery.md)",
		catalog.ErrRolledBack, t.Row.Chain, t.Row.AbsorbedEnd)
}

// CheckChain compares a chain's row with its head and with the slots after its end. It fails if the catalog has
// lost something that replaying those slots cannot restore. Slots that the store lacks are looked up in the replicas.
func CheckChain(ctx context.Context, cat catalog.Catalog, store *objstore.Store, c segment.Chain, replicas ...*objstore.Store) (Tail, error) {
	row, err := CheckHead(ctx, cat, store, c)
	t := Tail{Row: row, separate: cat.Server().Separate()}
	if err != nil || row.Closed {
		return t, err
	}
	end, err := SearchEnd(row.AbsorbedEnd, func(id segment.ID) (*segment.Footer, bool, error) {
		footer, err := readSlot(ctx, store, c, id)
		if footer == nil && err == nil {
			footer = readReplicas(ctx, replicas, c, id)
		}
		return footer, footer != nil, err
	})
	if err != nil || end.Last == nil {
		return t, err
	}
	// Only a row read after the slots can contradict them. Each builds on its predecessor, so the last one suffices.
	if t.Row, err = cat.Chain(ctx, c); err != nil {
		return t, err
	}
	if slot := end.Last.Slot; slot.Term > t.Row.Term {
		return t, Stale("slot %d of chain %s was written in term %d, but the catalog's last term is %d", slot.ID, c, slot.Term, t.Row.Term)
	}
	if end.Next > t.Row.AbsorbedEnd && !t.Row.Closed {
		t.Unregistered, t.last = int(end.Next-t.Row.AbsorbedEnd), end.Last
	}
	return t, nil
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
