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
	e := newParquetEncoder(&out, streamColumns, nil)
	wantErr(t, e.encode(records(2), nil), nil)
	wantErr(t, e.close(), nil)
	rows := parquetRows(t, out.Bytes())
	if !rows[0][payloadColumn].IsNull() || rows[1][payloadColumn].IsNull() {
		t.Errorf("got %v, want a null and an empty payload", rows)
	}
}

func TestPrefixKeepsTheFieldsOfRecords(t *testing.T) {
	rows := records(2)
	rows[0].InTopic, rows[1].Key, rows[1].Headers = true, nil, nil
	rows[0].Key = []byte("k")
	var file, lines bytes.Buffer
	for _, e := range []encoder{newParquetEncoder(&file, mixedColumns, nil), newNDJSONEncoder(&lines, mixedColumns, nil)} {
		wantErr(t, e.encode(rows, nil), nil)
		wantErr(t, e.close(), nil)
	}
	got := parquetRows(t, file.Bytes())
	record, plain := got[0], got[1]
	if record[partitionColumn].Int32() != 7 || record[offsetColumn].IsNull() || string(record[keyColumn].ByteArray()) != "k" {
		t.Errorf("the record is %v", record)
	}
	if !plain[partitionColumn].IsNull() || !plain[offsetColumn].IsNull() {
		t.Errorf("the plain row is %v", plain)
	}
	for _, want := range []string{`"partition":7,"offset":0,"key":"k"`, `"partition":null,"offset":null,"key":null`} {
		if !bytes.Contains(lines.Bytes(), []byte(want)) {
			t.Errorf("%s lacks %s", lines.Bytes(), want)
		}
	}
}
