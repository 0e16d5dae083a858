package export

import (
	"bytes"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strconv"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/strandline/strandline/internal/service/exportsource"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

func parquetRows(t *testing.T, data []byte) (*parquet.File, []parquet.Row) {
	t.Helper()
	file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
	wantErr(t, err, nil)
	reader := parquet.NewReader(file)
	rows := make([]parquet.Row, file.NumRows())
	for i := range rows {
		if n, err := reader.ReadRows(rows[i : i+1]); n != 1 {
			t.Fatalf("row %d: %v", i, err)
		}
		rows[i] = rows[i].Clone()
	}
	return file, rows
}

// Readers skip row groups by their statistics, so wrong ones would hide rows.
func TestParquetAgreesWithTheLibraryWriter(t *testing.T) {
	rows, random := records(2500), rand.New(rand.NewPCG(1, 2))
	random.Shuffle(len(rows), reflect.Swapper(rows))
	rows[1].Headers = []topic.Header{{Key: "", Value: bytes.Repeat([]byte("abc"), snappyBlockBytes)}}
	for i := range rows {
		rows[i].Partition, rows[i].Pos.Epoch = random.Int32N(300), 1+segment.Epoch(random.IntN(12))
		rows[i].Stream = strconv.Itoa(int(rows[i].Partition))
	}
	data, err := encodeFile(Parquet, rows, math.MaxInt)
	wantErr(t, err, nil)
	file, values := parquetRows(t, data)
	for i, row := range rows {
		got := values[i]
		if got[streamColumn].String() != row.Stream || got[offsetColumn].Int64() != row.Offset || got[headerKeyColumn].IsNull() != (len(row.Headers) == 0) {
			t.Fatalf("row %d is %v, want %v", i, got, row)
		}
	}
	library := parquet.NewWriter(io.Discard, parquet.SchemaOf(topicSchema{}))
	_, err = library.WriteRows(values)
	wantErr(t, err, nil)
	wantErr(t, library.Close(), nil)
	for i, chunk := range library.File().Metadata().RowGroups[0].Columns {
		got, want := file.Metadata().RowGroups[0].Columns[i].MetaData, chunk.MetaData
		a, b := got.Statistics, want.Statistics
		if i == payloadColumn || i >= keyColumn {
			b.MinValue, b.MaxValue = nil, nil
		}
		sameBounds := bytes.Equal(a.MinValue, b.MinValue) && bytes.Equal(a.MaxValue, b.MaxValue)
		if !sameBounds || a.NullCount != b.NullCount || got.NumValues != want.NumValues {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestParquetCopiesALargeRowOnce(t *testing.T) {
	large := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // it cannot fail
	e := newParquetEncoder(io.Discard, false)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	wantErr(t, e.encode([]exportsource.Row{{Payload: large}}), nil)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 2*uint64(len(large)) {
		t.Errorf("allocated %d bytes for a row of %d", n, len(large))
	}
}

func TestPrefixKeepsTombstones(t *testing.T) {
	var out bytes.Buffer
	e := newParquetEncoder(&out, false)
	wantErr(t, e.encode(records(2)), nil)
	wantErr(t, e.close(), nil)
	_, rows := parquetRows(t, out.Bytes())
	if !rows[0][payloadColumn].IsNull() || rows[1][payloadColumn].IsNull() {
		t.Errorf("got %v, want a null and an empty payload", rows)
	}
}
