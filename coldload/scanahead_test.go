package coldload_test

import (
	"strconv"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
)

// The streams are enough for windows to be merged ahead. With little memory, their chunks are spooled.
func TestScanOfManyInterleavedStreams(t *testing.T) {
	x := tiertest.New(t, nil)
	var writes []tiertest.Write
	for i := range 300 * 12 {
		writes = append(writes, tiertest.Write{Stream: strconv.Itoa(i % 300), Rows: 2, Size: 500})
	}
	x.Slot(writes...)
	x.Slot(writes...)
	want := chainRows(x, 0, nil)
	for _, memory := range []int64{1 << 20, 64 << 20} {
		r := reader(t, x, coldload.Config{MemoryBytes: memory})
		sameScan(t, scanWithin(t, r, x, 0, coldload.Bounds{}), want)
		for _, stopAt := range []int{2000, len(want)} {
			var got []coldload.ShardRow
			for row, err := range r.ScanWithin(t.Context(), x.Chain, 0, coldload.Bounds{Streams: allSpans{}}) {
				check(t, err)
				row.Row = row.Clone()
				got = append(got, row)
				if len(got) == stopAt {
					break
				}
			}
			sameScan(t, got, want[:stopAt])
		}
	}
}
