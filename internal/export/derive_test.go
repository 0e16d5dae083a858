package export

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/segment"
)

func rowsOf(payloads ...[]byte) (rows []exportsource.Row) {
	for i, payload := range payloads {
		rows = append(rows, exportsource.Row{Stream: "s", Pos: segment.Pos{Epoch: 1, Seq: segment.Seq(i + 1)}, Payload: payload})
	}
	return rows
}

func encodeTable(t *testing.T, format Format, table Table, rows []exportsource.Row) []byte {
	disk := &smallDisk{limit: math.MaxInt}
	w := newFileWriter(disk, format, mixedColumns, table)
	for i := range rows {
		wantErr(t, w.add(&rows[i]), nil)
	}
	_, err := w.finish()
	wantErr(t, err, nil)
	return disk.data
}

// derivedOf lists the derived columns of a row that are not null, and reports whether it kept its payload.
func derivedOf(t *testing.T, table Table, row exportsource.Row) (columns string, kept bool) {
	var line map[string]json.RawMessage
	wantErr(t, json.Unmarshal(encodeTable(t, NDJSON, table, []exportsource.Row{row}), &line), nil)
	var list []string
	for _, f := range table.fields() {
		if value := string(line[f.name]); value != "null" {
			list = append(list, f.name+"="+value)
		}
	}
	return strings.Join(list, " "), string(line["payload"]) != "null" || string(line["payload_base64"]) != "null"
}

var jsonColumns = []string{"n:int", "c.id:string", "f:float", "b:bool", "at:timestamp"}

func jsonTable(t testing.TB) Table { return tableOf(t, "", jsonColumns...) }

func TestColumnsFromJSON(t *testing.T) {
	deep := strings.Repeat("[", 100) + strings.Repeat("]", 100)
	// An error is compared only as far as it is given here.
	for payload, want := range map[string]string{
		`{"n":9223372036854775807,"c":{"id":"é\n"},"f":2,"b":false}`: `n=9223372036854775807 c_id="é\u000a" f=2.0 b=false`,

		`{"n":"71","c":{"id":71},"f":"71"}`:           `n=71 c_id="71" f=71.0`,
		`{"n":"-9223372036854775808","f":"19.90"}`:    `n=-9223372036854775808 f=19.9`,
		`{"n":"\u0037","c":{"id":1.50},"f":"-1e-3"}`:  `n=7 c_id="1.50" f=-0.001`,
		`{"c":{"id":123456789012345678901234567890}}`: `c_id="123456789012345678901234567890"`,

		`{"n":null,"c":null,"other":1}`:                ``,
		`{"c":{"id":""}}`:                              `c_id=""`,
		`{"n":1,"n":2.0,"c.id":"flat"}`:                `n=2 c_id="flat"`,
		"\ufeff" + `{"\u006e":1e3}`:                    `n=1000`,
		`{"n":1,"x":` + deep + `}`:                     `n=1`,
		"{\"n\":1,\"x\":\"\xff\"}":                     `n=1`,
		`{"at":"2027-01-04T01:00:00.123456789+02:00"}`: `at="2027-01-03T23:00:00.123456789Z"`,
		`{"at":"2027-01-04 01:00:00"}`:                 `at="2027-01-04T01:00:00.000000000Z"`,
		`{"at":1799000000123}`:                         `at="2027-01-03T18:13:20.123000000Z"`,
		`{"at":"0001-01-01T00:00:00Z"}`:                `at="0001-01-01T00:00:00.000000000Z"`,

		`{"n":9223372036854775808,"b":true}`: `b=true error="n: `,
		`{"c":{"id":"x"},"c":{"z":1}}`:       ``,
		`{"c":{"id":"x"},"c":null}`:          ``,
		`{"c":7,"c":{"id":"x"}}`:             `c_id="x"`,
		`{"c.id":"flat","c":7}`:              `c_id="flat"`,
		`{"c":{"id":"x"},"c":7}`:             `error="c.id: `,
		`{"c":[{"id":"x"}],"n":1}`:           `n=1 error="c.id: `,
		`{"c":"text"}`:                       `error="c.id: `,
		`{"c":false,"x":` + deep + `}`:       `error="c.id: `,
		`{"at":"2027"}`:                      `error="at: `,
		`{"at":" 2027.01"}`:                  `error="at: `,
		`{"at":"18991231"}`:                  `error="at: `,
		`{"at":"19700102"}`:                  `at="1970-01-02T00:00:00.000000000Z"`,
		`{"at":"999999999"}`:                 `at="2001-09-09T01:46:39.000000000Z"`,
		`{"at":0}`:                           `at="1970-01-01T00:00:00.000000000Z"`,
		`{"n":1.5}`:                          `error="n: `,
		`{"n":"007"}`:                        `error="n: `,
		`{"n":"1e3"}`:                        `error="n: `,
		`{"n":"+1"}`:                         `error="n: `,
		`{"n":""}`:                           `error="n: `,
		`{"n":"9223372036854775808"}`:        `error="n: `,
		`{"f":"9007199254740993"}`:           `error="f: `,
		`{"f":"0.12345678901234567890"}`:     `error="f: `,
		`{"f":"NaN"}`:                        `error="f: `,
		`{"f":"01.5"}`:                       `error="f: `,
		`{"f":"1 "}`:                         `error="f: `,
		`{"f":9007199254740993}`:             `error="f: `,
		`{"b":1}`:                            `error="b: `,
		`{"c":{"id":true}}`:                  `error="c.id: `,
		`{"c":{"id":"\ud800"}}`:              `error="c.id: `,
		"{\"c\":{\"id\":\"\xff\"}}":          `error="c.id: `,
		`{"at":"2027-02-30T00:00:00Z"}`:      `error="at: `,
		`{"at":"0001-01-01T00:00:00+01:00"}`: `error="at: `,
		`{"at":"soon"}`:                      `error="at: `,
		`{"n":1,"b":`:                        `error="the payload`,
		`[{"n":1}]`:                          `error="the payload`,
		``:                                   `error="the payload`,
	} {
		for _, table := range []Table{jsonTable(t), wideTable(t, "absent", 20, jsonColumns...)} {
			got, kept := derivedOf(t, table, exportsource.Row{Payload: append([]byte{}, payload...)})
			if matches := got == want || strings.Contains(want, "error=") && strings.HasPrefix(got, want); !matches || !kept {
				t.Errorf("%s:\n got %s\nwant %s; the payload is kept: %v", payload, got, want, kept)
			}
		}
	}
}

// wideTable adds numbered columns.
func wideTable(t *testing.T, path string, count int, columns ...string) Table {
	for i := range count {
		columns = append(slices.Clip(columns), path+strconv.Itoa(i)+":string")
	}
	return tableOf(t, "", columns...)
}

func TestErrorOfManyColumnsIsShort(t *testing.T) {
	got, _ := derivedOf(t, wideTable(t, "a.b", MaxColumns), exportsource.Row{Payload: []byte(`{"a":1}`)})
	if len(got) > 2*maxProblemBytes || !strings.HasSuffix(got, `; and more"`) {
		t.Errorf("the error has %d bytes: %.2000s", len(got), got)
	}
}

func TestDeepPathsUseTheLastOfDuplicateKeys(t *testing.T) {
	for payload, want := range map[string]string{
		`{"a":{"b":{"c":1},"b":{}}}`:                 ``,
		`{"a.b":{"c":1},"a":{"b":{"c":2}},"a.b":{}}`: `a_b_c=2`,
		`{"a":{"b.c":1,"b":{"c":2}}}`:                `a_b_c=1`,
		`{"a.b":7,"a":{"b":{"c":1,"c":2}}}`:          `a_b_c=2`,
		`{"a":{"b":{"c":1},"b":[]}}`:                 `error="a.b.c: a value on the path is an array, not an object"`,
	} {
		if got, _ := derivedOf(t, tableOf(t, "", "a.b.c:int"), exportsource.Row{Payload: []byte(payload)}); got != want {
			t.Errorf("%s has %s, want %s", payload, got, want)
		}
	}
}

func TestColumnsFromKafkaRecords(t *testing.T) {
	for _, table := range []Table{jsonTable(t), tableOf(t, DecodeOTLP)} {
		if got, kept := derivedOf(t, table, exportsource.Row{InTopic: true}); got != "" || kept {
			t.Errorf("a tombstone has %s", got)
		}
	}
	framed := exportsource.Row{InTopic: true, Payload: []byte("\x00\x00\x00\x00\x07" + `{"n":1}`)}
	if got, _ := derivedOf(t, jsonTable(t), framed); got != "n=1" {
		t.Errorf("a record with a schema ID has %s", got)
	}
}

// logRow returns a row of a service, with one record for each function.
func logRow(t testing.TB, service string, fills ...func(plog.ResourceLogs, plog.LogRecord)) []byte {
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	if service != "" {
		resource.Resource().Attributes().PutStr("service.name", service)
	}
	records := resource.ScopeLogs().AppendEmpty().LogRecords()
	for _, fill := range fills {
		fill(resource, records.AppendEmpty())
	}
	payload, err := new(plog.ProtoMarshaler).MarshalLogs(logs)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func everyLogField(resource plog.ResourceLogs, r plog.LogRecord) {
	resource.SetSchemaUrl("ru")
	resource.Resource().SetDroppedAttributesCount(3)
	scope := resource.ScopeLogs().At(0)
	scope.SetSchemaUrl("su")
	scope.Scope().SetName("lib")
	scope.Scope().SetVersion("v1")
	scope.Scope().Attributes().PutBool("s", true)
	scope.Scope().SetDroppedAttributesCount(2)
	r.SetTimestamp(1000000001)
	r.SetObservedTimestamp(2000000002)
	r.SetSeverityNumber(plog.SeverityNumberError2)
	r.SetSeverityText("Err")
	r.Body().SetStr("failed")
	r.SetTraceID(pcommon.TraceID{0xab})
	r.SetSpanID(pcommon.SpanID{0xcd})
	r.Attributes().PutInt("http.status", math.MaxInt64)
	r.SetEventName("login")
	r.SetFlags(1)
	r.SetDroppedAttributesCount(1)
}

func TestOTLPColumns(t *testing.T) {
	record := func(fill func(plog.LogRecord)) []byte {
		return logRow(t, "", func(_ plog.ResourceLogs, r plog.LogRecord) { fill(r) })
	}
	const empty = `attributes="{}" resource="{}"`
	for want, payload := range map[string][]byte{
		`service="web" severity="ERROR" severity_number=18 body="failed" trace_id="ab000000000000000000000000000000" span_id="cd00000000000000" ` +
			`attributes="{\"http.status\":9223372036854775807}" resource="{\"service.name\":\"web\"}" severity_text="Err" body_type="string" ` +
			`event_name="login" flags=1 observed_time="1970-01-01T00:00:02.000000002Z" time_unix_nano=1000000001 observed_time_unix_nano=2000000002 ` +
			`dropped_attributes_count=1 scope_name="lib" scope_version="v1" scope_attributes="{\"s\":true}" scope_schema_url="su" ` +
			`scope_dropped_attributes_count=2 resource_schema_url="ru" resource_dropped_attributes_count=3 attributes_http_status=9223372036854775807`: logRow(t, "web", everyLogField),

		`severity="WARN" ` + empty + ` severity_text="warning"`:                 record(func(r plog.LogRecord) { r.SetSeverityText("warning") }),
		`severity="loud" ` + empty + ` severity_text="loud"`:                    record(func(r plog.LogRecord) { r.SetSeverityText("loud") }),
		`body="" ` + empty + ` body_type="string"`:                              record(func(r plog.LogRecord) { r.Body().SetStr("") }),
		`body="/w==" ` + empty + ` body_type="bytes"`:                           record(func(r plog.LogRecord) { r.Body().SetEmptyBytes().Append(0xff) }),
		`body="{\"user\":\"u\"}" ` + empty + ` body_type="map" body_user="u"`:   record(func(r plog.LogRecord) { r.Body().SetEmptyMap().PutStr("user", "u") }),
		`service="late" attributes="{\"service.name\":\"late\"}" resource="{}"`: record(func(r plog.LogRecord) { r.Attributes().PutStr("service.name", "late") }),
		`body="{\"user\":1}" ` + empty + ` body_type="string" body_user="1"`:    record(func(r plog.LogRecord) { r.Body().SetStr(`{"user":1}`) }),

		`attributes="{\"http.status\":\"200\"}" resource="{}" attributes_http_status=200`: record(func(r plog.LogRecord) { r.Attributes().PutStr("http.status", "200") }),

		"body=\"a\uFFFD\" " + empty + ` body_type="string" error="the record has invalid`: record(func(r plog.LogRecord) { r.Body().SetStr("a\xff") }),

		`body="text" ` + empty + ` body_type="string" error="body.user:`: record(func(r plog.LogRecord) { r.Body().SetStr("text") }),
		`body="[]" ` + empty + ` body_type="array" error="body.user:`:    record(func(r plog.LogRecord) { r.Body().SetEmptySlice() }),

		empty + ` error="the record's time`:      record(func(r plog.LogRecord) { r.SetTimestamp(math.MaxUint64) }),
		empty + ` error="the record has unknown`: {0x0a, 6, 0x12, 4, 0x12, 2, 15 << 3, 1},
		`error="the payload holds 2`:             logRow(t, "web", everyLogField, everyLogField),
		`error="not an OTLP`:                     []byte("text"),
	} {
		table := tableOf(t, DecodeOTLP, "attributes.http.status:int")
		if readsBody := strings.Contains(want, "user") || !strings.Contains(want, "body="); readsBody {
			table = tableOf(t, DecodeOTLP, "attributes.http.status:int", "body.user:string")
		}
		got, kept := derivedOf(t, table, exportsource.Row{Payload: payload})
		fails := strings.Contains(want, "error=")
		if matches := got == want || fails && strings.HasPrefix(got, want); !matches || kept != fails {
			t.Errorf(" got %s\nwant %s; the payload is kept: %v", got, want, kept)
		}
	}
}

func TestRowsKeepTheirOwnResource(t *testing.T) {
	var payloads [][]byte
	service := func(i int) string { return fmt.Sprintf("%0500d", i*i%701) } // more than the cache holds
	for i := range 6000 {
		payloads = append(payloads, logRow(t, service(i/2), everyLogField))
	}
	lines := slices.Collect(bytes.Lines(encodeTable(t, NDJSON, tableOf(t, DecodeOTLP), rowsOf(payloads...))))
	for i := range payloads {
		if !bytes.Contains(lines[i], []byte(`"service":"`+service(i/2)+`"`)) {
			t.Fatalf("row %d is %s", i, lines[i])
		}
	}
}

func TestDerivingDoesNotAllocatePerRow(t *testing.T) {
	for table, payload := range map[Table][]byte{
		jsonTable(t):           []byte(`{"n":1,"c":{"id":"a\n"},"f":1.5,"b":true,"at":"2027-01-04T10:00:00Z"}`),
		tableOf(t, DecodeOTLP): logRow(t, "web", everyLogField),
	} {
		d, rows := newDeriver(table, Parquet), slices.Repeat(rowsOf(payload), 1000)
		if n := testing.AllocsPerRun(5, func() { d.derive(slices.Clone(rows)) }); n > 10 || d.tally.errorRows > 0 {
			t.Errorf("an export %s: %.0f allocations and %d errors in 1,000 rows", table, n, d.tally.errorRows)
		}
	}
}

// A partitioned export runs many writers at once, and budgets their memory by the size of their rows.
func TestTableWriterTakesLittleMemory(t *testing.T) {
	row := rowsOf(logRow(t, "web", everyLogField))[0]
	for rows, limit := range map[int]uint64{10: 2 << 20, 50_000: 20 << 20} {
		for _, format := range []Format{Parquet, NDJSON} {
			before := liveHeap()
			w := newFileWriter(&noDisk{}, format, streamColumns, tableOf(t, DecodeOTLP))
			for range rows {
				wantErr(t, w.add(&row), nil)
			}
			wantErr(t, w.drain(), nil)
			held := max(liveHeap(), before) - before
			if held > limit {
				t.Errorf("a %s writer holds %d bytes after %d rows, want at most %d", format, held, rows, limit)
			}
			w.abort()
		}
	}
}

type noDisk struct{ smallDisk }

func (*noDisk) Write(p []byte) (int, error) { return len(p), nil }

func liveHeap() uint64 {
	runtime.GC()
	runtime.GC() // this one empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func TestRunReportsWhatDidNotFit(t *testing.T) {
	large := []byte(`{"n":"` + strings.Repeat("x", 5*batchBytes) + `"}`)
	rows := rowsOf([]byte(`{"n":1,"at":1799000000123456789}`), large, []byte("text"), []byte(`{}`))
	o, err := withColumns(Options{FileBytes: batchBytes}, "n:int", "at:timestamp", "typo:int")
	wantErr(t, err, nil)
	warned := map[string]bool{}
	o.Warn = func(message string) { warned[strings.Fields(message)[1]] = true }
	to, err := openBucket(newMemory())
	wantErr(t, err, nil)
	report, err := Run(t.Context(), &scripted{rows: rows}, to, o)
	wantErr(t, err, nil)
	if report.Rows != 4 || report.ErrorRows != 2 || len(report.Files) != 2 {
		t.Errorf("the report is %+v, want 4 rows in 2 files, and 2 errors", report)
	}
	if want := map[string]bool{`"at:timestamp"`: true, `"typo:int64"`: true}; !maps.Equal(warned, want) {
		t.Errorf("the warnings name %v, want %v", warned, want)
	}
}

const tableCheck = `
import datetime, duckdb, json, pandas, polars

at = datetime.datetime(2027, 1, 4, 10, 0, 0, 123456, datetime.timezone.utc)
def read(name):
    yield duckdb.read_parquet(name + ".parquet").to_arrow_table().to_pylist()
    yield polars.read_parquet(name + ".parquet").to_dicts()
    yield pandas.read_parquet(name + ".parquet", dtype_backend="pyarrow").to_dict("records")
for rows in read("json"):
    got = [tuple(None if pandas.isna(r[c]) else r[c] for c in ("n", "c_id", "f", "b", "at")) + (pandas.isna(r["error"]),) for r in rows]
    assert got == [(2**63 - 1, "é", 0.5, True, at, True), (None, "", None, False, None, True), (None,) * 5 + (False,)] * 1000, got[:3]
for rows in read("otlp"):
    assert [r["payload"] for r in rows if not pandas.isna(r["payload"])] == [b"text"] * 1000
    assert rows[0]["observed_time"].timestamp() == 2 and json.loads(rows[1]["resource"]) == {"service.name": "db"}, rows[:2]
for name in "otlp.parquet", "otlp.ndjson":
    got = duckdb.sql(f"""select service, count(*), max(attributes->>'http.status') from '{name}'
        where severity = 'ERROR' group by service order by service""").fetchall()
    assert got == [(s, 1000, str(2**63 - 1)) for s in ("db", "web")], got
assert polars.scan_parquet("otlp.parquet").filter(service="web").collect().height == 1000
assert polars.read_ndjson("json.ndjson")["n"].max() == 2**63 - 1
`

func TestReadersQueryTables(t *testing.T) {
	if testing.Short() {
		t.Skip("needs python3")
	}
	t.Parallel()
	if err := exec.CommandContext(t.Context(), "python3", "-c", "import duckdb, pandas, polars, pyarrow").Run(); err != nil {
		t.Skipf("python3 lacks a reader: %v; .ci/run shows what to install", err)
	}
	objects := rowsOf([]byte(`{"n":9223372036854775807,"c":{"id":"é"},"f":0.5,"b":true,"at":"2027-01-04T11:00:00.123456+01:00"}`),
		[]byte(`{"c":{"id":""},"b":false}`), []byte("\xff"))
	logs := rowsOf(logRow(t, "web", everyLogField), logRow(t, "db", everyLogField), []byte("text"))
	check := exec.CommandContext(t.Context(), "python3", "-c", tableCheck)
	check.Dir = t.ArtifactDir()
	for _, format := range []Format{Parquet, NDJSON} {
		for name, data := range map[string][]byte{
			"json.": encodeTable(t, format, jsonTable(t), slices.Repeat(objects, 1000)),
			"otlp.": encodeTable(t, format, tableOf(t, DecodeOTLP), slices.Repeat(logs, 1000)),
		} {
			wantErr(t, os.WriteFile(filepath.Join(check.Dir, name+string(format)), data, 0o600), nil)
		}
	}
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
