package segment

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"
)

func TestCutByAgeKeepsEveryRowInFewParts(t *testing.T) {
	const rows, now, week = 8000, int64(1e18), int64(7 * 24 * time.Hour)
	rng := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		timeOf      func(row int64) int64
		least, most int
	}{
		"one hour":   {func(row int64) int64 { return now - rows + row }, 0, 0},
		"a week":     {func(row int64) int64 { return now - week + row*(week/rows) }, 5, 6},
		"backwards":  {func(row int64) int64 { return now - row*(week/rows) }, 5, 6},
		"no order":   {func(int64) int64 { return now - rng.Int64N(week) }, 0, baseAgeCuts + 3},
		"a bad host": {func(row int64) int64 { return now - week + 2*week*(row%100/99) }, 0, baseAgeCuts + 3},
		"one future": {func(row int64) int64 { return now - week + 2*week*(row%5000/4999) }, 3, 3},
	} {
		var raw []byte
		for first := int64(0); first < rows; first += 1000 {
			batch := Batch{Stream: "s", First: Seq(first + 1)}
			for row := first; row < first+1000; row++ {
				batch.Rows = append(batch.Rows, Row{Seq: Seq(row + 1), Time: c.timeOf(row), Payload: make([]byte, 400)})
			}
			payload, err := AppendBatch(nil, &batch)
			if err != nil {
				t.Fatal(err)
			}
			if raw, err = AppendFrame(raw, UUID{}, 0, KindBatch, 0, payload); err != nil {
				t.Fatal(err)
			}
		}
		whole, err := TallyFrames(raw)
		if err != nil {
			t.Fatal(err)
		}
		parts, err := CutByAge(raw, whole, now)
		if err != nil || len(parts) < c.least || len(parts) > c.most {
			t.Errorf("%s: %d parts, want %d to %d (%v)", name, len(parts), c.least, c.most, err)
		}
		joined, err := TallyFrames(bytes.Join(parts, nil))
		if joined.Raw = whole.Raw; err != nil || parts != nil && joined != whole {
			t.Errorf("%s: the parts have %+v, want %+v (%v)", name, joined, whole, err)
		}
	}
}
