package wal_test

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func TestHoleIsRolledBackOrRecovered(t *testing.T) {
	fsys := powercut.New()
	l := fresh(t, fsys)
	first := l.State().Next
	expect := func(rows uint64, want error, next segment.Seq) {
		t.Helper()
		ticket, err := l.AppendHole(t.Context(), &segment.Hole{Stream: "a", Rows: rows}, 0)
		if err == nil {
			_, err = ticket.Wait(t.Context())
		}
		if got := l.State().Next; !errors.Is(err, want) || got != next {
			t.Fatalf("a hole of %d: next seq %d, %v; want %d, %v", rows, got, err, next, want)
		}
	}
	expect(1<<50, segment.ErrTooLarge, first)
	fsys.SetFree(0)
	expect(1<<40, wal.ErrFull, first)
	fsys.SetFree(-1)
	if err := l.Resume(); err != nil {
		t.Fatal(err)
	}
	expect(1<<40, nil, first+1<<40)
	mustClose(t, l)
	l, _ = open(t, fsys.Cut(1))
	expect(1, nil, first+1<<40+1)
	mustClose(t, l)
}
