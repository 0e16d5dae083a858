package strandline_test

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/strandline/strandline"
)

func numberedPayload(i int) []byte { return fmt.Appendf(nil, "%0256d", i) }

// It is not parallel, because AllocsPerRun counts the whole process.
func TestRecentRowsAreNotCopied(t *testing.T) {
	const rows = 10_000
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	batch := make([][]byte, 100)
	for first := 0; first < rows; first += len(batch) {
		for i := range batch {
			batch[i] = numberedPayload(first + i)
		}
		_, err := db.Append(ctx, "s", batch...)
		noError(t, err)
	}
	for _, state := range []string{"unpublished", "published"} {
		least := math.Inf(1) // background jobs may allocate during some runs
		for range 5 {
			least = min(least, testing.AllocsPerRun(1, func() {
				n := 0
				for _, err := range db.Rows(ctx, "s", strandline.ReadOptions{}) {
					if n++; err != nil {
						t.Fatal(err)
					}
				}
				if n != rows {
					t.Fatalf("%s: read %d rows, want %d", state, n, rows)
				}
			}))
		}
		if perRow := least / rows; perRow > 0.25 {
			t.Errorf("%s: %.2f allocations per row, want at most 0.25", state, perRow)
		}
		noError(t, db.Flush(ctx))
	}
}

func TestCallerMayKeepAndChangeRows(t *testing.T) {
	t.Parallel()
	const rows = 3000
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	batch := make([]strandline.Record, 100)
	for first := 0; first < rows; first += len(batch) {
		for i := range batch {
			batch[i] = strandline.Record{Txn: numberedPayload(first + i), Payload: numberedPayload(first + i)}
		}
		_, err := db.AppendRows(ctx, "s", batch, strandline.AppendOptions{})
		noError(t, err)
	}
	for range 2 { // the second read must not see the changes
		var kept []strandline.Row
		for row, err := range db.Rows(ctx, "s", strandline.ReadOptions{}) {
			noError(t, err)
			if len(kept)%2 == 1 {
				clear(append(row.Txn, make([]byte, 64)...))
				clear(append(row.Payload, make([]byte, 64)...))
				clear(row.Payload)
			}
			kept = append(kept, row)
		}
		if len(kept) != rows {
			t.Fatalf("read %d rows, want %d", len(kept), rows)
		}
		for i, row := range kept {
			if want := numberedPayload(i); !bytes.Equal(row.Txn, want) || i%2 == 0 && !bytes.Equal(row.Payload, want) {
				t.Fatalf("row %d has Txn %q and payload %q", i, row.Txn, row.Payload)
			}
		}
		noError(t, db.Flush(ctx))
	}
}
