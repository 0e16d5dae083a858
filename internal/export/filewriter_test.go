package export

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// smallDisk is full at a limit.
type smallDisk struct {
	data  []byte
	limit int
}

func (d *smallDisk) Write(p []byte) (int, error) {
	if len(d.data)+len(p) > d.limit {
		return 0, syscall.ENOSPC
	}
	d.data = append(d.data, p...)
	return len(p), nil
}

func (*smallDisk) finish() (staged, error) { return staged{}, nil }
func (*smallDisk) abort()                  {}

func encodeFile(format Format, rows []exportsource.Row, limit int) ([]byte, error) {
	disk := &smallDisk{limit: limit}
	w := newFileWriter(disk, format, topicColumns, Table{})
	defer w.abort()
	for _, row := range rows {
		row.Payload = bytes.Clone(row.Payload)
		if err := w.add(&row); err != nil {
			return nil, err
		}
		clear(row.Payload) // a source reuses its buffers
	}
	_, err := w.finish()
	return disk.data, err
}

// records cycles through null, empty, text and binary values.
func records(count int) (rows []exportsource.Row) {
	values := [][]byte{nil, {}, []byte("é\"\\\n"), {0xff, 0}}
	for i := range count {
		row := exportsource.Row{
			Stream: "topics/t/7", Pos: segment.Pos{Epoch: 2, Seq: segment.Seq(i + 1)}, Time: int64(i-1) * 1000,
			Partition: 7, Offset: int64(i), Payload: values[i%4], Key: values[(i+1)%4],
		}
		for _, value := range values[:i%5] {
			row.Headers = append(row.Headers, topic.Header{Key: "h", Value: value})
		}
		rows = append(rows, row)
	}
	return rows
}

func TestFullDiskFailsTheFile(t *testing.T) {
	for _, format := range []Format{Parquet, NDJSON} {
		rows := slices.Repeat([]exportsource.Row{{Payload: bytes.Repeat([]byte("x"), batchBytes)}}, batchCount+2)
		whole, err := encodeFile(format, rows, math.MaxInt)
		wantErr(t, err, nil)
		for _, limit := range []int{0, len(whole) / 2, len(whole) - 1} {
			_, err := encodeFile(format, rows, limit)
			wantErr(t, err, syscall.ENOSPC)
		}
	}
}

func TestParquetWithLargeRows(t *testing.T) {
	if testing.Short() {
		t.Skip("encodes 32 MiB")
	}
	rows, large := records(5000), make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // it cannot fail
	rows[3000].Payload, rows[4999].Payload = large, large
	data, err := encodeFile(Parquet, rows, 33<<20)
	wantErr(t, err, nil)
	got, err := parquet.Read[topicSchema](bytes.NewReader(data), int64(len(data)))
	wantErr(t, err, nil)
	same := func(a topicSchema, b exportsource.Row) bool {
		return a.Stream == b.Stream && a.Offset == b.Offset && bytes.Equal(a.Payload, b.Payload) && len(a.Headers) == len(b.Headers)
	}
	if !slices.EqualFunc(got, rows, same) {
		t.Error("the file has other rows than were written")
	}
	file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	wantErr(t, err, nil)
	groups := file.Metadata().RowGroups
	if len(groups) != 2 {
		t.Fatalf("%d row groups, want 2", len(groups))
	}
	if groups[0].Columns[keyColumn].ColumnIndexOffset != 0 {
		t.Error("the key column has a page index, although it has no bounds")
	}
}

func TestEncodersDoNotAllocatePerRow(t *testing.T) {
	rows := records(1000)
	for _, e := range []encoder{newParquetEncoder(io.Discard, topicColumns, nil), newNDJSONEncoder(io.Discard, topicColumns, nil)} {
		if n := testing.AllocsPerRun(10, func() { wantErr(t, e.encode(rows, nil), nil) }); n > 100 {
			t.Errorf("%T: %.0f allocations for 1,000 rows", e, n)
		}
	}
}

func FuzzNDJSON(f *testing.F) {
	f.Add([]byte("\x00\x1f !\"\\\x7f"), int64(math.MinInt64))
	f.Add([]byte("no escape\"#1234567\\]é€¢ܜ\x1f 12345678\n"), int64(0))
	f.Add(bytes.Repeat([]byte("é€"), pieceBytes/4), int64(-1))
	f.Add(bytes.Repeat([]byte{0xff}, pieceBytes+1), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, payload []byte, nanos int64) {
		data, err := encodeFile(NDJSON, []exportsource.Row{{Stream: `a"b`, Time: nanos, Payload: payload}}, math.MaxInt)
		wantErr(t, err, nil)
		var line struct {
			Stream, Payload string
			Time            time.Time
			Binary          []byte `json:"payload_base64"`
		}
		wantErr(t, json.Unmarshal(data, &line), nil)
		if line.Stream != `a"b` || line.Payload+string(line.Binary) != string(payload) || line.Time.UnixNano() != nanos {
			t.Errorf("%q at %d became %s", payload, nanos, data)
		}
	})
}

const duckDBCheck = `
import duckdb
values = [None, b'', 'é"\\\n'.encode(), b'\xff\0']
want = [('topics/t/7', i - 1, 7, i, values[i % 4], values[(i + 1) % 4], [{'key': 'h', 'value': v} for v in values[:i % 5]]) for i in range(4000)]
start = 'select stream, epoch_us(time::timestamptz), partition, "offset", '
got = duckdb.sql(start + "payload, key, headers from '*.parquet' order by position").fetchall()
assert got == want, got[:5]
duckdb.sql("create macro bytes(t, b) as coalesce(encode(t), from_base64(b))")
got = duckdb.sql(start + """bytes(payload, payload_base64), bytes(key, key_base64),
    [{'key': h.key, 'value': bytes(h.value, h.value_base64)} for h in headers] from '*.ndjson' order by position""").fetchall()
assert got == want, got[:5]
got = duckdb.sql("select count(*) from '*.parquet' where key = unhex('ff00') and payload is not null").fetchall()
assert got == [(1000,)], got
`

func TestDuckDBReadsBothFormats(t *testing.T) {
	if testing.Short() {
		t.Skip("needs python3")
	}
	if err := exec.CommandContext(t.Context(), "python3", "-c", "import duckdb").Run(); err != nil {
		t.Skipf("python3 cannot import duckdb: %v; .ci/run shows what to install", err)
	}
	check := exec.CommandContext(t.Context(), "python3", "-c", duckDBCheck)
	check.Dir = t.ArtifactDir()
	for _, format := range []Format{Parquet, NDJSON} {
		data, err := encodeFile(format, records(4000), math.MaxInt)
		wantErr(t, err, nil)
		wantErr(t, os.WriteFile(filepath.Join(check.Dir, "records."+string(format)), data, 0o600), nil)
	}
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
