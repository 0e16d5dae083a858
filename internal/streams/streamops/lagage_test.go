package streamops

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

func TestUploadDoesNotLowerTimeLag(t *testing.T) {
	m := New(memory.New(memory.Options{}), nil, nil)
	row := segment.Pos{Epoch: 1, Seq: 1}
	m.lag.seen.put(seenKey{"s", Place{row, -1}}, time.Now().Add(-time.Hour), 1)
	m.lag.arrivals.put(segment.Chain{Epoch: 1}, &arrivals{marks: []mark{{next: 2, unixMilli: time.Now().UnixMilli()}}}, 1)
	for _, unpublished := range []bool{true, false} {
		b := &Backlog{Stream: "s", Lags: map[Place]Lag{{}: {Records: 1, oldest: row, unpublished: unpublished}}}
		if err := m.NewMeasurement(ReadNever, "", nil).setAges(t.Context(), []*Backlog{b}); err != nil {
			t.Fatal(err)
		}
		if age := *b.Lags[Place{}].Seconds; age < time.Hour.Seconds() {
			t.Errorf("unpublished %v: a row that was seen an hour ago is %v seconds old", unpublished, age)
		}
	}
}
