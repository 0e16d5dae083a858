package settle

import "testing"

func TestLargeInterleavedSourcesAreCutDirectly(t *testing.T) {
	x := quickParts(t)
	var writes []write
	for range 40 {
		writes = append(writes,
			write{stream: "s", rows: 1, size: 5000, noise: true}, write{stream: "s", rows: 1, size: 5000}, write{stream: "other", rows: 50})
	}
	for range 5 {
		x.slot(writes...)
	}
	x.settle(x.settler(now()))
	output, _, err := readTail(t.Context(), x.store, x.keyOf("s"))
	must(t, err)
	// Compressing chunks of ChunkReadTarget first would leave a short part at the end of each.
	full := output.Chunks[:len(output.Chunks)-1]
	if len(full) < 10 {
		t.Fatalf("the stream was cut into %d chunks", len(output.Chunks))
	}
	for i, c := range full {
		if c.Rows != full[0].Rows {
			t.Errorf("chunk %d has %d rows, the first %d", i, c.Rows, full[0].Rows)
		}
	}
}
