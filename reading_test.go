package strandline_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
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

func TestRowsWithAFieldFilter(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1})
	const both, one = `{"tenant":"a","user":42}`, `{"tenant":"b","user":"42"}`
	_, err := db.Append(ctx, "s", []byte(both), []byte(one), []byte(`{"tenant":"b","user":7,"price":42}`))
	noError(t, err)
	values := map[string][]string{"tenant": {"a"}, "user": {"42"}}
	// Options are map keys here, because programs may compare them.
	for options, want := range map[strandline.ReadOptions][]string{
		{Where: &strandline.FieldFilter{Values: values, All: true}}: {both},
		{Where: &strandline.FieldFilter{Values: values, Any: true}}: {both, one},
	} {
		if got, err := payloads(ctx, db, "s", options); err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: got %q and %v, want %q", options.Where, got, err, want)
		}
	}
	if _, err := payloads(ctx, db, "s", strandline.ReadOptions{Where: &strandline.FieldFilter{Values: values}}); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("two paths without All or Any: %v", err)
	}
}

func TestRowsWithAFilter(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	ctx, db := t.Context(), open(t, strandline.Options{Dir: t.TempDir(), Shards: 1, Logger: logger})
	const anError = "\n\x06\x12\x04\x12\x02\x10\x11" // an OTLP record that has only the severity 17
	_, err := db.Append(ctx, "s", []byte("one Match"), []byte(anError), []byte("two match"), []byte("other"))
	noError(t, err)
	for _, c := range []struct {
		options strandline.ReadOptions
		want    []string
	}{
		{strandline.ReadOptions{Contains: "MATCH"}, []string{"one Match", "two match"}},
		{strandline.ReadOptions{Contains: "match", Tail: 1}, []string{"two match"}},
		{strandline.ReadOptions{Contains: "match", Tail: 2, Follow: true, Limit: 2}, []string{"one Match", "two match"}},
		{strandline.ReadOptions{Severity: "warn"}, []string{anError}},
		{strandline.ReadOptions{Severity: "fatal"}, nil},
	} {
		if got, err := payloads(ctx, db, "s", c.options); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q and %v, want %q", c.options, got, err, c.want)
		}
	}
	if _, err := payloads(ctx, db, "s", strandline.ReadOptions{Severity: "loud"}); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("an unknown severity: %v", err)
	}
	noError(t, db.Close())
	if n := strings.Count(logged.String(), "no severity"); n != 1 {
		t.Errorf("%d warnings about rows without a severity, want 1", n)
	}
}
