package memory

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/serial"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// Mirror gives Strandline's own packages the tables of ack=mirrored.
func (c *Catalog) Mirror() mirrortable.Store { return mirrorStore{c} }

type mirrorStore struct{ c *Catalog }

func (m mirrorStore) Known() mirrortable.Mode {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	switch {
	case m.c.t.mirroring:
		return mirrortable.Enabled
	case m.c.mirrored:
		return mirrortable.Disabled
	}
	return mirrortable.Unused
}

func (m mirrorStore) Append(ctx context.Context, pieces []mirrortable.Piece) (map[segment.Chain]mirrortable.Outcome, error) {
	if err := catalog.ValidatePieces(pieces); err != nil {
		return nil, err
	}
	outcomes := make(map[segment.Chain]mirrortable.Outcome)
	err := m.c.write(ctx, "AppendMirror", func(t *tx) error {
		if !t.mirroring {
			return catalog.ErrMirrorOff
		}
		for _, p := range pieces {
			gate, _ := t.gate.get(p.Chain)
			if key, ok := t.mirrorKey.get(p.Key); gate.Term == p.Term && (!ok || key.Revoked || !key.Retired.IsZero()) && !t.skip[mirrortable.GuardRetiredKey] {
				return catalog.ErrMirrorKeyRetired
			}
			outcomes[p.Chain] = t.addPiece(p)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return outcomes, nil
}

func (t *tx) addPiece(p mirrortable.Piece) mirrortable.Outcome {
	gate, _ := t.gate.get(p.Chain)
	if gate.Term != p.Term {
		return mirrortable.Closed
	}
	if _, exists := t.piece.get(p.Cursor()); !exists && (p.Base >= gate.NextSeq || t.skip[mirrortable.GuardLatePiece]) {
		t.piece.set(p.Cursor(), &pieceRow{copyPiece(p), t.now})
	}
	return mirrortable.Stored
}

func copyPiece(p mirrortable.Piece) mirrortable.Piece {
	p.Data, p.Streams = bytes.Clone(p.Data), slices.Clone(p.Streams)
	return p
}

func (m mirrorStore) Read(ctx context.Context, q mirrortable.Query) (page mirrortable.Page, err error) {
	err = m.c.read(ctx, "ReadMirror", func(t *tx) error {
		page = t.readPieces(q)
		return nil
	})
	return page, err
}

func (t *tx) readPieces(q mirrortable.Query) mirrortable.Page {
	page := mirrortable.Page{NextSeq: make(map[segment.Chain]segment.Seq)}
	if s, ok := t.streamName.get(q.Stream); ok {
		page.Last = s.Last
	}
	report := func(c segment.Chain) {
		if row, ok := t.chain.get(c); ok {
			page.NextSeq[c] = row.NextSeq
		}
	}
	after := make(map[segment.Chain]mirrortable.Cursor)
	for _, cursor := range q.After {
		after[cursor.Chain] = cursor
		report(cursor.Chain)
	}
	if q.Gaps {
		page.Gaps = t.gaps(page.NextSeq)
	}
	room, hash := cmp.Or(q.Bytes, mirrortable.PageBytes), mirrortable.StreamHash(q.Stream)
	for cursor, p := range t.piece.all() {
		start, listed := after[p.Chain]
		if len(after) > 0 && (!listed || cursor.Compare(start) <= 0) || q.Stream != "" && !slices.Contains(p.Streams, hash) {
			continue
		}
		if page.More = room <= 0; page.More {
			break
		}
		page.Pieces = append(page.Pieces, copyPiece(p.Piece))
		room -= int64(len(p.Data))
		report(p.Chain)
	}
	return page
}

// gaps returns the gaps of some chains, given their first unabsorbed seqs.
func (t *tx) gaps(next map[segment.Chain]segment.Seq) (gaps []mirrortable.Gap) {
	next = maps.Clone(next)
	for _, p := range slices.SortedFunc(values(t.piece.all()), func(a, b *pieceRow) int {
		return cmp.Or(mirrortable.Cursor{Chain: a.Chain}.Compare(mirrortable.Cursor{Chain: b.Chain}), cmp.Compare(a.First, b.First))
	}) {
		if have, listed := next[p.Chain]; listed {
			if next[p.Chain] = max(have, p.Next); p.First > have {
				gaps = append(gaps, mirrortable.Gap{Chain: p.Chain, First: have, Next: p.First})
			}
		}
	}
	return gaps
}

func (m mirrorStore) Extents(ctx context.Context, c segment.Chain) (extents []mirrortable.Extent, err error) {
	err = m.c.read(ctx, "MirrorExtents", func(t *tx) error {
		extents = t.extents(c)
		return nil
	})
	return extents, err
}

func (m mirrorStore) AckConsumer(ctx context.Context, c segment.Chain, term segment.Term, k segment.Consumer) error {
	_, err := serial.ChangeConsumers(ctx, &m.c.Catalog, catalog.AckMirroredVerb, c, func(row *catalog.ChainRow) ([]segment.Consumer, bool, error) {
		return catalog.MoveMirroredCursor(row, term, k)
	})
	return err
}

func (m mirrorStore) Discard(ctx context.Context, c segment.Chain, from segment.Seq) error {
	return m.c.write(ctx, "DiscardMirror", func(t *tx) error {
		t.closeGate(c)
		t.dropPieces(c, func(p *pieceRow) bool { return p.Next > from })
		return nil
	})
}

func (m mirrorStore) Status(ctx context.Context) (s mirrortable.Status, err error) {
	err = m.c.read(ctx, "MirrorStatus", func(t *tx) error {
		s = mirrortable.Status{
			Enabled: t.mirroring, Draining: t.draining, Now: t.now,
			Gates: slices.Collect(values(t.gate.all())), Keys: slices.Collect(values(t.mirrorKey.all())),
		}
		slices.SortStableFunc(s.Keys, func(a, b mirrortable.Key) int { return a.Created.Compare(b.Created) })
		for c := range t.chain.all() {
			s.Extents = append(s.Extents, t.extents(c)...)
		}
		return nil
	})
	return s, err
}

func (m mirrorStore) RegisterKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.c.write(ctx, "RegisterMirrorKey", func(t *tx) error {
		switch key, exists := t.mirrorKey.get(id); {
		case !t.mirroring:
			return catalog.ErrMirrorOff
		case !exists:
			t.mirrorKey.set(id, mirrortable.Key{ID: id, Created: t.now})
		case key.Revoked || !key.Retired.IsZero():
			return catalog.ErrMirrorKeyRetired
		}
		return nil
	})
}

func (m mirrorStore) RevokeKeys(ctx context.Context, ids []mirrortable.KeyID) error {
	return m.c.write(ctx, "RevokeMirrorKeys", func(t *tx) error {
		if !t.mirroring {
			return nil
		}
		for _, id := range ids {
			key, exists := t.mirrorKey.get(id)
			if !exists {
				key = mirrortable.Key{ID: id, Created: t.now}
			}
			key.Revoked = true
			t.mirrorKey.set(id, key)
		}
		return nil
	})
}

func (m mirrorStore) RetireKeys(ctx context.Context, age time.Duration) error {
	return m.c.write(ctx, "RetireMirrorKeys", func(t *tx) error {
		used := make(map[mirrortable.KeyID]bool)
		for _, p := range t.piece.all() {
			used[p.Key] = !t.skip[mirrortable.GuardKeyInUse]
		}
		for _, key := range slices.Collect(values(t.mirrorKey.all())) {
			if key.Retired.IsZero() && !used[key.ID] && (key.Revoked || t.now.Sub(key.Created) >= age) {
				key.Retired = t.now
				t.mirrorKey.set(key.ID, key)
			}
		}
		return nil
	})
}

func (mirrorStore) CheckVacuum(context.Context, int64) error { return nil }

func (m mirrorStore) ForgetKey(ctx context.Context, id mirrortable.KeyID) error {
	return m.c.write(ctx, "ForgetMirrorKey", func(t *tx) error {
		if key, _ := t.mirrorKey.get(id); !key.Retired.IsZero() {
			t.mirrorKey.del(id)
		}
		return nil
	})
}

func (m mirrorStore) Enable(ctx context.Context) error {
	return m.c.write(ctx, "EnableMirror", func(t *tx) error {
		t.mirroring, t.draining, m.c.mirrored = true, false, true
		return nil
	})
}

func (m mirrorStore) Drain(ctx context.Context) error {
	return m.c.write(ctx, "DrainMirror", func(t *tx) error {
		t.draining = t.mirroring
		for c := range t.chain.all() {
			t.closeGate(c)
		}
		return nil
	})
}

func (m mirrorStore) Disable(ctx context.Context) error {
	return m.c.write(ctx, "DisableMirror", func(t *tx) error {
		if t.mirroring && !t.draining || t.mirrorKey.n > 0 {
			return catalog.Conflict("DisableMirror", "drained", "closed gates, and no rows or keys", "a mirror in use")
		}
		for c := range t.chain.all() {
			t.gate.del(c)
		}
		t.mirroring, t.draining = false, false
		return nil
	})
}
