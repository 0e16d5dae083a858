package coldload_test

import (
	"strconv"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/streams/selection"
)

type series struct {
	selection.Streams
	ahead *selection.Ahead
}

func (s series) Ahead() *selection.Ahead { return s.ahead }

// The chain has three stretches. A compaction may outdate the one that is prepared.
func TestSeriesOfStretches(t *testing.T) {
	x := tiertest.New(t, nil)
	var ws []tiertest.Write
	for i := range 700 {
		ws = append(ws, tiertest.Write{Stream: strconv.Itoa(i), Rows: 1, Size: 1000})
	}
	for range 5 {
		x.Slot(ws...)
	}
	want := chainRows(x, 0, nil)
	scan := func(ahead *selection.Ahead, compactAt int) (listedRefs int) {
		c := &counted{Catalog: x.Catalog}
		r, err := coldload.New(c, x.Classes, coldload.Config{MemoryBytes: 1 << 20, ScanRefs: 1400})
		check(t, err)
		if ahead != nil {
			defer ahead.Close()
		}
		var got []coldload.ShardRow
		b := coldload.Bounds{To: at(want[len(want)-1].Seq), Streams: series{allSpans{}, ahead}}
		for row, err := range r.ScanWithin(t.Context(), x.Chain, 0, b) {
			check(t, err)
			row.Row = row.Clone()
			got = append(got, row)
			if len(got) == compactAt {
				x.Settle(1 << 20)
				x.TrimSlots()
			}
		}
		sameScan(t, got, want)
		return c.refs
	}
	if alone, prepared := scan(nil, 0), scan(new(selection.Ahead), 0); prepared != alone {
		t.Errorf("a series listed %d refs, and a plain scan %d", prepared, alone)
	}
	scan(new(selection.Ahead), 1400)
}
