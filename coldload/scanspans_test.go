package coldload_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// allSpans selects every row.
type allSpans struct{}

func (allSpans) Has(string) bool                                   { return true }
func (allSpans) Each(context.Context, func(*catalog.Stream)) error { return nil }
func (allSpans) Advance(string, segment.Pos, segment.Seq) error    { return nil }
func (allSpans) Wants(selection.Span) bool                         { return true }
func (allSpans) WantsAll(selection.Span) bool                      { return true }
func (allSpans) Lost(selection.Span)                               {}
func (allSpans) GapBytes() int64                                   { return 0 }

func TestOnlyScansOfSelectionsReuseMemory(t *testing.T) {
	x := tiertest.New(t, nil)
	for range 10 {
		interleaved(x, 3, 10, 300)
	}
	r := reader(t, x, coldload.Config{MemoryBytes: 1 << 20})
	want := chainRows(x, 0, nil)
	rows, addresses := 0, map[*byte]bool{}
	verify := func(row coldload.ShardRow) {
		if row.Seq != want[rows].Seq || !bytes.Equal(row.Payload, want[rows].Payload) {
			t.Fatalf("row %d differs from the appended one", want[rows].Seq)
		}
		rows++
	}
	for row, err := range r.ScanWithin(t.Context(), x.Chain, 0, coldload.Bounds{Streams: allSpans{}}) {
		check(t, err)
		verify(row)
		addresses[&row.Payload[0]] = true
	}
	if rows != len(want) || len(addresses) == rows {
		t.Errorf("got %d rows at %d addresses, want %d rows at fewer addresses", rows, len(addresses), len(want))
	}
	rows = 0
	for _, kept := range scanWithin(t, r, x, 0, coldload.Bounds{}) {
		verify(kept)
	}
}
