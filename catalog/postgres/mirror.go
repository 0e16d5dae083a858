package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// Mirror gives Strandline's own packages the tables of ack=mirrored.
func (d *DB) Mirror() mirrortable.Store { return mirrorStore{d} }

type mirrorStore struct{ d *DB }

func (m mirrorStore) Known() mirrortable.Mode { return m.d.mode.get() }

// change runs fn if mirroring is enabled, and otherwise returns off. Its lock keeps Disable
// waiting until it commits.
func (m mirrorStore) change(ctx context.Context, verb string, off error, fn func(*tx) error) error {
	return m.d.write(ctx, verb, func(t *tx) error {
		t.exec("LOCK TABLE chain IN ROW SHARE MODE")
		if err := t.flush(); err != nil || !t.mirroring() {
			return cmp.Or(err, off)
		}
		return fn(t)
	})
}

// read tells fn whether it may query the mirror's tables, which exist from the first Enable on.
// If mirroring was enabled a moment ago, that takes no round trip.
func (m mirrorStore) read(ctx context.Context, verb string, fn func(t *tx, hasTables bool) error) error {
	if m.Known() == mirrortable.Enabled {
		err := m.d.read(ctx, verb, func(t *tx) error { return fn(t, true) })
		if codeOf(err) != codeNoTable { // the catalog was rebuilt or restored
			return err
		}
	}
	return m.d.read(ctx, verb, func(t *tx) error {
		if err := t.know(); err != nil {
			return err
		}
		return fn(t, t.mirroring())
	})
}

func (m mirrorStore) AckConsumer(ctx context.Context, c segment.Chain, term segment.Term, k segment.Consumer) error {
	_, err := m.d.changeClosed(ctx, catalog.AckMirroredVerb, c, func(row *catalog.ChainRow) ([]segment.Consumer, bool, error) {
		return catalog.MoveMirroredCursor(row, term, k)
	})
	return err
}

func (m mirrorStore) Discard(ctx context.Context, c segment.Chain, from segment.Seq) error {
	return m.change(ctx, "DiscardMirror", nil, func(t *tx) error {
		// An absorb holds the chain's row, and locks pieces before the gate.
		t.exec("SELECT FROM chain WHERE epoch = $1::int8 AND shard = $2::int8 FOR UPDATE", int64(c.Epoch), int64(c.Shard))
		t.closeGate(c)
		t.exec("DELETE FROM mirror WHERE epoch = $1::int8 AND shard = $2::int8 AND next > $3", int64(c.Epoch), int64(c.Shard), column.Seq(from))
		return nil
	})
}

func (m mirrorStore) RegisterKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.change(ctx, "RegisterMirrorKey", catalog.ErrMirrorOff, func(t *tx) error {
		// A repeated call also writes, so that its commit waits for the synchronous standby.
		var refused bool
		_, err := t.one("INSERT INTO mirror_key VALUES ($1, $2, 0, false) ON CONFLICT (id) DO UPDATE SET created = mirror_key.created RETURNING revoked OR retired <> 0",
			[]any{id[:], column.Nanos(t.now)}, &refused)
		if err != nil {
			return err
		}
		if refused {
			return catalog.ErrMirrorKeyRetired
		}
		return nil
	})
}

// RevokeKeys locks rows in the same order as RetireKeys.
func (m mirrorStore) RevokeKeys(ctx context.Context, ids []mirrortable.KeyID) error {
	keys := make([][]byte, len(ids))
	for i := range ids {
		keys[i] = ids[i][:]
	}
	return m.change(ctx, "RevokeMirrorKeys", nil, func(t *tx) error {
		t.exec(`INSERT INTO mirror_key SELECT DISTINCT id, $2::int8, 0, true FROM unnest($1::bytea[]) k(id) ORDER BY id
 ON CONFLICT (id) DO UPDATE SET revoked = true`, keys, column.Nanos(t.now))
		return nil
	})
}

// RetireKeys looks for pieces again once it has locked a key, because Append holds the key's row
// until it commits. The key column has no index, which every Append would have to maintain.
func (m mirrorStore) RetireKeys(ctx context.Context, age time.Duration) error {
	const unused = "retired = 0 AND NOT EXISTS (SELECT FROM mirror m WHERE m.key = k.id)"
	return m.change(ctx, "RetireMirrorKeys", nil, func(t *tx) error {
		var locked [][]byte
		err := t.query("SELECT id FROM mirror_key k WHERE (revoked OR created <= $1) AND "+unused+" ORDER BY id FOR UPDATE", func(scan column.Scan) error {
			locked = append(locked, nil)
			return scan(&locked[len(locked)-1])
		}, column.Nanos(t.now.Add(-age)))
		if len(locked) > 0 {
			t.exec("UPDATE mirror_key k SET retired = $1 WHERE id = ANY ($2::bytea[]) AND "+unused, column.Nanos(t.now), locked)
		}
		return err
	})
}

func (m mirrorStore) ForgetKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.change(ctx, "ForgetMirrorKey", nil, func(t *tx) error {
		t.exec("DELETE FROM mirror_key WHERE id = $1 AND retired <> 0", id[:])
		return nil
	})
}

// closeGate waits for the Append that holds the gate, if there is one.
func (t *tx) closeGate(c segment.Chain) {
	t.exec("UPDATE mirror_gate SET term = 0 WHERE epoch = $1::int8 AND shard = $2::int8", int64(c.Epoch), int64(c.Shard))
}

// deleteEarlierPieces does most of an absorb's work before it locks the gate, so that the chain's appends continue.
// The segment's last piece stays. It shows the extent to CheckMirroredAbsorb, whose refusal rolls this back.
// It is also the only piece that an Append can send again, which would wait for its deletion while holding the gate.
func (t *tx) deleteEarlierPieces(slot *catalog.SlotRow) {
	const ofSlot = piecesOfChain + " AND base = $3 AND uuid = $4"
	t.exec("DELETE FROM mirror "+ofSlot+" AND to_offset < (SELECT max(to_offset) FROM mirror "+ofSlot+")",
		int64(slot.Epoch), int64(slot.Shard), int64(slot.First), slot.UUID[:])
}

// absorbMirrored is the last step of AbsorbSlot, because the chain's appends wait from its lock of the gate until
// the commit. term is the chain's current term. A chain without a gate accepts no pieces, and only
// a holder of the chain's row creates one.
func (t *tx) absorbMirrored(slots []*catalog.Absorb, term segment.Term) error {
	first, last := &slots[0].Slot, &slots[len(slots)-1].Slot
	epoch, shard := int64(first.Epoch), int64(first.Shard)
	var draining bool
	var extents []mirrortable.Extent
	t.askDraining(&draining)
	t.deleteEarlierPieces(first)
	t.exec("SELECT FROM mirror_gate WHERE epoch = $1::int8 AND shard = $2::int8 FOR UPDATE", epoch, shard)
	t.askExtents(&extents, piecesOfChain, epoch, shard)
	if err := t.flush(); err != nil {
		return err
	}
	gate := catalog.GateAfter(last, term, draining)
	t.exec(`INSERT INTO mirror_gate VALUES ($1::int8, $2::int8, $3, $4)
 ON CONFLICT (epoch, shard) DO UPDATE SET term = excluded.term, next_seq = excluded.next_seq`, epoch, shard, int64(gate.Term), int64(gate.NextSeq))
	for _, a := range slots {
		if err := catalog.CheckMirroredAbsorb(&a.Slot, extents); err != nil {
			return err
		}
		var kept []mirrortable.Extent
		for _, e := range extents {
			if !catalog.ReplacesPieces(&a.Slot, &e.Segment) {
				kept = append(kept, e)
				continue
			}
			t.exec("DELETE FROM mirror "+piecesOfChain+" AND base = $3 AND id = $4 AND uuid = $5", epoch, shard, int64(e.Base), int64(e.ID), e.UUID[:])
		}
		extents = kept
	}
	return nil
}
