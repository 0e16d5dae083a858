package localtier

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// A refused read must leave the caller something to fetch from the bucket.
func TestReadRefusedDuringHydration(t *testing.T) {
	var x index
	x.startAt(5)
	r := rowReader{index: &x, from: 1, watermark: func() segment.Seq {
		x.adopt(wal.SealedSegment{ID: 1, Base: 1, Next: 5}) // just after the reader consulted the index
		return 0
	}}
	var notLocal *NotLocalError
	if err := r.run(t.Context(), nil); !errors.As(err, &notLocal) || notLocal.First != 5 {
		t.Fatalf("%v, want local rows from seq 5", err)
	}
}
