package strandline_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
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

func TestReadOnlyReadIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	_, err := db.Append(ctx, "s", []byte("a"))
	noError(t, errors.Join(err, db.Flush(ctx)))
	_, err = db.Append(ctx, "s", []byte("local"))
	noError(t, err)
	reader := open(t, strandline.Options{Dir: dir, ReadOnly: true})
	check := func(stream string, o strandline.ReadOptions, want error) {
		t.Helper()
		var last error
		for _, err := range reader.Rows(ctx, stream, o) {
			last = err
		}
		if !errors.Is(last, want) {
			t.Errorf("%s, %+v: got %v, want %v", stream, o, last, want)
		}
	}
	check("s", strandline.ReadOptions{Published: true}, nil)
	check("s", strandline.ReadOptions{Limit: 1}, nil)
	check("s", strandline.ReadOptions{}, client.ErrIncomplete)
	check("s", strandline.ReadOptions{Limit: 2}, client.ErrIncomplete)
	check("s", strandline.ReadOptions{Tail: 1}, client.ErrIncomplete)
	check("new", strandline.ReadOptions{}, client.ErrIncomplete)
	var listed error
	for _, err := range reader.Client().Streams(ctx, "") {
		listed = err
	}
	if !errors.Is(listed, client.ErrIncomplete) {
		t.Errorf("the list ended with %v", listed)
	}
	noError(t, db.Flush(ctx))
	check("s", strandline.ReadOptions{}, nil)
}

func TestReadFailsAfterARebuildUnderIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	writer := open(t, strandline.Options{Dir: dir})
	_, err := writer.Append(ctx, "s", []byte("row"))
	noError(t, errors.Join(err, writer.Close()))
	reader := open(t, strandline.Options{Dir: dir, ReadOnly: true})
	_, err = node.Rebuild(ctx, node.Config{Dir: dir}, rebuild.Options{})
	noError(t, err)
	_, err = payloads(ctx, reader, "s", strandline.ReadOptions{})
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != "rolled-back" || ctx.Err() != nil {
		t.Errorf("got %v, want rolled-back", err)
	}
}

func TestCopyTheEndOfATimeRange(t *testing.T) {
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: t.TempDir(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	exact := strandline.AppendOptions{ExactTimes: true}
	_, failure := db.AppendRows(t.Context(), "a", []strandline.Record{{Time: 1}, {Txn: []byte("t"), Payload: []byte("p")}, {Time: 5}}, exact)
	for row, err := range db.Rows(t.Context(), "a", strandline.ReadOptions{Tail: 1, Until: time.Unix(0, 5)}) {
		_, appendErr := db.AppendRows(t.Context(), "b", []strandline.Record{row.Row}, exact)
		failure = errors.Join(failure, err, appendErr)
	}
	got := ""
	for row, err := range db.Rows(t.Context(), "b", strandline.ReadOptions{}) {
		got, failure = got+fmt.Sprintf("%d %s %s;", row.Time, row.Txn, row.Payload), errors.Join(failure, err)
	}
	if err := errors.Join(failure, db.Close()); err != nil || got != "0 t p;" {
		t.Errorf("copied %q, %v", got, err)
	}
}

func TestKafkaFieldsInEveryPackage(t *testing.T) {
	t.Parallel()
	const partition, plain = "topics/t/0", "other/t/0"
	ctx, dir := t.Context(), t.TempDir()
	db := open(t, strandline.Options{Dir: dir, Shards: 1})
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	noError(t, err)
	defer func() { noError(t, n.Close()) }()
	_, err = topic.RecordPrefix(ctx, n.Catalog, "")
	noError(t, err)

	want := []*strandline.KafkaRecord{
		{Offset: 0, Timestamp: 1000},
		{Offset: 1, Timestamp: -1, Key: []byte{}, Tombstone: true},
		{Offset: 2, Timestamp: math.MaxInt64, Key: []byte{0xff}, Headers: []segment.KafkaHeader{
			{Key: "h"}, {Key: "h", Value: []byte{}}, {Key: "\xfe", Value: []byte{0xfd}}, {Value: []byte("text")},
		}},
	}
	for _, w := range want {
		r := topic.Record{Key: w.Key}
		r.SetTimestamp(w.Timestamp)
		if !w.Tombstone {
			r.Value = []byte{}
		}
		for _, h := range w.Headers {
			r.Headers = append(r.Headers, topic.Header(h))
		}
		_, err = db.AppendRows(ctx, partition, []strandline.Record{{Time: r.Time, Txn: r.Explicit()}}, strandline.AppendOptions{})
		noError(t, err)
		_, err = db.AppendRows(ctx, plain, []strandline.Record{r.Row()}, strandline.AppendOptions{})
		noError(t, err)
	}
	none := make([]*strandline.KafkaRecord, len(want))
	check := func(name string, rows func(context.Context, string, strandline.ReadOptions) iter.Seq2[strandline.Row, error]) {
		for i, c := range []struct {
			stream  string
			options strandline.ReadOptions
			want    []*strandline.KafkaRecord
			err     error
		}{
			{stream: partition, want: want},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(1))}, want: want[1:]},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(1)), Follow: true, Limit: 2}, want: want[1:]},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(3))}},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(4))}, err: client.ErrInvalid},
			{stream: partition, options: strandline.ReadOptions{Offset: new(int64(0)), Tail: 1}, err: client.ErrConfig},
			{stream: plain, want: none},
			{stream: plain, options: strandline.ReadOptions{Offset: new(int64(0))}, err: client.ErrInvalid},
		} {
			var got []*strandline.KafkaRecord
			var failure error
			for row, err := range rows(ctx, c.stream, c.options) {
				failure = err
				if err == nil {
					got = append(got, row.Kafka)
				}
			}
			if !reflect.DeepEqual(got, c.want) || !errors.Is(failure, c.err) {
				t.Errorf("%s, case %d: got %+v, %v", name, i, got, failure)
			}
		}
	}
	check("library", db.Rows)
	check("client", db.Client().Rows)
	noError(t, db.Close())
	check("read-only library", open(t, strandline.Options{Dir: dir, ReadOnly: true}).Rows)

	reader, err := coldload.New(n.Catalog, n.Classes, coldload.Config{})
	noError(t, err)
	for stream, want := range map[string][]*strandline.KafkaRecord{partition: want, plain: none} {
		var got []*strandline.KafkaRecord
		for row, err := range reader.Rows(ctx, stream, segment.Pos{}, segment.Pos{}) {
			noError(t, err)
			fields, err := reader.Kafka(ctx, stream, row.Clone())
			noError(t, err)
			got = append(got, fields)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("coldload, %s: got %+v", stream, got)
		}
	}
}
