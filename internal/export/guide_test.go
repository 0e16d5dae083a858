package export

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// guideCheck follows a snippet. Only the last two rows have anything but text, and pandas has NaN for null.
// The first row is in a file without the columns of Kafka records.
const guideCheck = `
import base64

def value(row, name):
    if isinstance(row[name], (str, bytes)):
        return row[name].encode() if isinstance(row[name], str) else row[name]
    encoded = row.get(name + "_base64")
    return base64.b64decode(encoded) if isinstance(encoded, str) else None

def fields(row):
    offset = None if pd.isna(row["offset"]) else int(row["offset"])
    headers = row["headers"] if isinstance(row["headers"], list) else []
    return row["stream"], value(row, "payload"), offset, value(row, "key"), [(h["key"], value(h, "value")) for h in headers]

want = [("007", b"007", None, None, [])] * 30_000 + [("t", b"\xff", 2**32 + 1, b"\xfe", [("h", b"\xfd")]), ("t", None, 0, b"k", [("h", b"v")])]
for reader, rows in ("DuckDB", in_duckdb.to_arrow_table().to_pylist()), ("Polars", in_polars.to_dicts()), ("pandas", in_pandas.to_dict("records")):
    got = [fields(row) for row in sorted(rows, key=lambda row: row["position"])]
    assert got == want, (reader, got[0], got[-2:])
`

func needReaders(t *testing.T) {
	if testing.Short() {
		t.Skip("needs python3")
	}
	t.Parallel()
	if err := exec.CommandContext(t.Context(), "python3", "-c", "import duckdb, pandas, polars, pyarrow").Run(); err != nil {
		t.Skipf("python3 lacks a reader: %v; .ci/run shows what to install", err)
	}
}

func TestGuideSnippetReadsOnlyOneDay(t *testing.T) {
	needReaders(t)
	guide, err := os.ReadFile("../../docs/guides/batch-reads.md")
	wantErr(t, err, nil)
	snippet := regexp.MustCompile("(?s)<!-- file: read_days.py -->\n```python\n(.*?)```").FindSubmatch(guide)
	if snippet == nil {
		t.Fatal("the guide has no snippet for partitions")
	}
	check := exec.CommandContext(t.Context(), "python3", "-c", string(snippet[1])+`
counts = len(in_duckdb.select("stream").fetchall()), len(in_polars.collect()), len(in_pandas)
assert counts == (2, 2, 2), counts
assert [int(n) for n in in_pandas["n"].dropna()] == [2**53 + 1], in_pandas`)
	check.Dir = t.TempDir()
	to, err := openDirectory(filepath.Join(check.Dir, "days"))
	wantErr(t, err, nil)
	start := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).UnixNano()
	source := &scripted{rows: []exportsource.Row{{Time: -1}, {Time: start - 1}, {Time: start}, {Time: start + day - 1}, {Time: start + day}}}
	for i := range source.rows {
		source.rows[i].Stream = "s"
	}
	source.rows[2].Payload = []byte(`{"n":9007199254740993}`)
	o, err := withColumns(Options{PartitionBy: ByDay}, "n:int")
	wantErr(t, err, nil)
	report, err := Run(t.Context(), source, to, o)
	wantErr(t, err, nil)
	// A reader that opened this other day would fail.
	wantErr(t, os.WriteFile(to.path(report.Files[1]), []byte("not Parquet"), 0o600), nil)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

const hourCheck = `
import duckdb, pandas, polars

for hours in (
    [hour for (hour,) in duckdb.sql("SELECT hour FROM '**/*.parquet' WHERE hour < 12").fetchall()],
    polars.scan_parquet("**/*.parquet", hive_partitioning=True).filter(polars.col("hour") < 12).collect()["hour"],
    pandas.read_parquet(".", filters=[("hour", "<", 12)], dtype_backend="pyarrow")["hour"],
):
    assert sorted(hours) == [0, 3, 10], hours
`

func TestReadersTakeHoursForIntegers(t *testing.T) {
	needReaders(t)
	check := exec.CommandContext(t.Context(), "python3", "-c", hourCheck)
	check.Dir = t.TempDir()
	to, err := openDirectory(check.Dir)
	wantErr(t, err, nil)
	source := &scripted{}
	for _, hour := range []int64{0, 3, 10, 23} {
		source.rows = append(source.rows, exportsource.Row{Stream: "s", Time: hour * int64(time.Hour)})
	}
	_, err = Run(t.Context(), source, to, Options{Format: Parquet, Part: 1, Parts: 1, PartitionBy: ByHour})
	wantErr(t, err, nil)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestGuideSnippetsReadLateColumnsAndBinaryRows(t *testing.T) {
	needReaders(t)
	var rows []exportsource.Row
	for range 30_000 {
		rows = append(rows, exportsource.Row{Stream: "007", Payload: []byte("007")})
	}
	rows = append(rows,
		exportsource.Row{Stream: "t", InTopic: true, Offset: 1<<32 + 1, Payload: []byte{0xff}, Key: []byte{0xfe}, Headers: []topic.Header{{Key: "h", Value: []byte{0xfd}}}},
		exportsource.Row{Stream: "t", InTopic: true, Key: []byte("k"), Headers: []topic.Header{{Key: "h", Value: []byte("v")}}})
	for i := range rows {
		rows[i].Pos = segment.Pos{Epoch: 1, Seq: segment.Seq(i + 1)}
	}
	guide, err := os.ReadFile("../../docs/guides/batch-reads.md")
	wantErr(t, err, nil)
	for format, folder := range map[Format]string{Parquet: "out", NDJSON: "lines"} {
		snippet := regexp.MustCompile("(?s)<!-- file: read_" + string(format) + ".py -->\n```python\n(.*?)```").FindSubmatch(guide)
		if snippet == nil {
			t.Fatalf("the guide has no snippet for %s", format)
		}
		check := exec.CommandContext(t.Context(), "python3", "-c", string(snippet[1])+guideCheck)
		check.Dir = t.TempDir()
		to, err := openDirectory(filepath.Join(check.Dir, folder))
		wantErr(t, err, nil)
		for _, source := range []*scripted{{rows: rows[:1], plain: true}, {rows: rows[1:]}} {
			_, err = Run(t.Context(), source, to, Options{Format: format, Part: 1, Parts: 1, FileBytes: 25_000 * int64(rows[0].Size())})
			wantErr(t, err, nil)
		}
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", format, err, out)
		}
	}
}

func TestAddedColumnsAreReportedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		plain    []bool // for each run
		topic    string
		warnings int
	}{
		"added":          {plain: []bool{true, true, false, false}, warnings: 1},
		"from the start": {plain: []bool{false, false}},
		"topic":          {plain: []bool{true, false}, topic: "t"},
	} {
		to, err := openBucket(newMemory())
		wantErr(t, err, nil)
		o, warnings := twoRowsPerFile(), 0
		o.Topic, o.Warn = c.topic, func(string) { warnings++ }
		for _, plain := range c.plain {
			_, err := Run(t.Context(), &scripted{rows: []exportsource.Row{{Stream: "a"}}, plain: plain}, to, o)
			wantErr(t, err, nil)
		}
		if warnings != c.warnings {
			t.Errorf("%s: %d warnings, want %d", name, warnings, c.warnings)
		}
	}
}
