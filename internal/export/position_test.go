package export

import (
	"math"
	"strconv"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

func FuzzPosition(f *testing.F) {
	f.Add(uint32(1), uint64(47))
	f.Add(uint32(math.MaxUint32), uint64(math.MaxUint64))
	f.Fuzz(func(t *testing.T, epoch uint32, seq uint64) {
		pos := segment.Pos{Epoch: segment.Epoch(max(epoch, 1)), Seq: segment.Seq(max(seq, 1))}
		text := string(appendPosition(nil, pos))
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			t.Errorf("%s reads as a number", text)
		}
		for _, spelling := range []string{text, pos.String()} {
			got, err := broker.ParseAfter("after", PlainPosition(spelling), 0)
			if err != nil || got.Pos != pos {
				t.Errorf("%s became %v, %v", spelling, got, err)
			}
		}
	})
}
