package export

import (
	"bytes"
	"testing"

	"github.com/parquet-go/parquet-go"
)

func parquetRows(t *testing.T, data []byte) []parquet.Row {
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
	return rows
}

func TestPrefixKeepsTombstones(t *testing.T) {
	var out bytes.Buffer
	e := newParquetEncoder(&out, false)
	wantErr(t, e.encode(records(2)), nil)
	wantErr(t, e.close(), nil)
	rows := parquetRows(t, out.Bytes())
	if !rows[0][payloadColumn].IsNull() || rows[1][payloadColumn].IsNull() {
		t.Errorf("got %v, want a null and an empty payload", rows)
	}
}
