package postgres

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func TestCursorAckCostsFourStatements(t *testing.T) {
	t.Parallel()
	d, ctx := openWith(t, Options{}), t.Context()
	prepareChain(t, d)
	slot := slotOf(testChain, 1, 1)
	if _, err := d.AbsorbSlot(ctx, slot); err != nil {
		t.Fatal(err)
	}
	m, id := streamops.New(d, nil, nil), streamops.CursorID{Stream: slot.Refs[0].Stream, Name: "c"}
	if _, err := m.OpenCursor(ctx, id, nil); err != nil {
		t.Fatal(err)
	}
	statements := 0
	d.hook = &hook{split: true, before: func(*tx) error { statements++; return nil }, after: func(_ *tx, err error) error { return err }}
	uploaded := slot.Refs[0].Last
	end := segment.Token{Epoch: testChain.Epoch, Term: slot.Slot.Term, Seq: uploaded + 10}
	for i, last := range []segment.Token{
		{Epoch: end.Epoch, Term: end.Term, Seq: uploaded},
		{Epoch: end.Epoch, Term: end.Term, Seq: uploaded + 1},
		{Epoch: end.Epoch, Term: end.Term, Seq: uploaded + 2},
		{Epoch: end.Epoch, Seq: uploaded + 3},
	} {
		statements = 0
		next, err := m.Ack(ctx, id, last, end)
		if err != nil || next != last.Pos().Next() {
			t.Fatalf("acknowledging %s: %s, %v", last, next, err)
		}
		if i > 0 && statements > 4 { // the first also reads the topology
			t.Errorf("acknowledging %s took %d statements", last, statements)
		}
	}
}

func TestSingleStatementsRefuseANewerSchema(t *testing.T) {
	t.Parallel()
	d, ctx := openWith(t, Options{}), t.Context()
	stored, err := d.UpdateState(ctx, catalog.StateChange{Key: "k", Value: []byte("old")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.pool.Exec(ctx, "INSERT INTO goose_db_version (version_id, is_applied) VALUES ($1, true)", mirrorVersion+1); err != nil {
		t.Fatal(err)
	}
	_, noRows := d.GetState(ctx, "missing")
	_, update := d.UpdateState(ctx, catalog.StateChange{Key: "k", Value: []byte("new"), Expect: stored[0].Version})
	if !errors.Is(noRows, catalog.ErrNewer) || !errors.Is(update, catalog.ErrNewer) {
		t.Errorf("read: %v; update: %v", noRows, update)
	}
	var value []byte
	if err := d.pool.QueryRow(ctx, "SELECT value FROM state WHERE key = 'k'").Scan(&value); err != nil || string(value) != "old" {
		t.Errorf("the refused update left %q: %v", value, err)
	}
}
