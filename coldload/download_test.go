package coldload_test

import (
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
)

func TestScanSizesItsRequestsByStoredBytes(t *testing.T) {
	x := tiertest.New(t, nil)
	interleaved(x, 40, 10, 3600)
	x.Settle(1 << 20)
	x.TrimSlots()
	const fetchBytes = 128 << 10
	most := storedBytes(t, x) / fetchBytes * 3 / 2 // chunks do not fill a range exactly
	before := x.Store.Counters()
	sameScan(t, scanWithin(t, reader(t, x, coldload.Config{FetchBytes: fetchBytes}), x, 0, coldload.Bounds{}), chainRows(x, 0, nil))
	gets := x.Store.Counters().Sub(before).Requests[objstore.OpGet]
	if gets > most {
		t.Errorf("%d GETs, want at most %d", gets, most)
	}
}
