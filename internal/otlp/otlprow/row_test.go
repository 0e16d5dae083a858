package otlprow

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/plog/plogotlp"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline/strandline/internal/base/printable"
)

const hostile = "a\x1b[2J\n\r\u009b\u202e\xff\x7f\"\\ z"

// encode returns a row of the service "web" with one record for each function.
func encode(t testing.TB, fills ...func(plog.LogRecord)) []byte {
	t.Helper()
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", "web")
	records := resource.ScopeLogs().AppendEmpty().LogRecords()
	for _, fill := range fills {
		fill(records.AppendEmpty())
	}
	return marshal(t, logs)
}

func marshal(t testing.TB, logs plog.Logs) []byte {
	t.Helper()
	payload, err := new(plog.ProtoMarshaler).MarshalLogs(logs)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

// nested wraps the parts in one field for each number, the outermost first.
func nested(path []protowire.Number, parts ...[]byte) []byte {
	message := slices.Concat(parts...)
	for _, number := range slices.Backward(path) {
		message = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), message)
	}
	return message
}

func text(s string, path ...protowire.Number) []byte { return nested(path, []byte(s)) }

func typical(r plog.LogRecord) {
	r.SetTimestamp(1799055000_125_000_000)
	r.SetSeverityNumber(plog.SeverityNumberError)
	r.Body().SetStr("payment failed")
	r.Attributes().PutInt("order", 17)
	r.Attributes().PutStr("reason", "card declined")
	r.SetTraceID(pcommon.TraceID{15: 1})
	r.SetSpanID(pcommon.SpanID{0: 0xab})
}

func everyField(t testing.TB) []byte {
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	resource.SetSchemaUrl("https://resource")
	resource.Resource().SetDroppedAttributesCount(1)
	resource.Resource().Attributes().PutStr("service.name", hostile)
	scope := resource.ScopeLogs().AppendEmpty()
	scope.SetSchemaUrl("https://scope")
	scope.Scope().SetName("library")
	scope.Scope().SetVersion("1.2")
	scope.Scope().SetDroppedAttributesCount(2)
	scope.Scope().Attributes().PutBool("on", true)
	r := scope.LogRecords().AppendEmpty()
	typical(r)
	r.SetObservedTimestamp(math.MaxUint64)
	r.SetSeverityText(hostile)
	r.SetEventName(hostile)
	r.SetFlags(1)
	r.SetDroppedAttributesCount(3)
	r.Attributes().PutStr(hostile, hostile)
	body := r.Body().SetEmptyMap()
	body.PutInt(hostile, math.MinInt64)
	body.PutEmptyBytes("bytes").FromRaw([]byte(hostile))
	body.PutEmptyMap("empty")
	items := body.PutEmptySlice("items")
	items.AppendEmpty()
	items.AppendEmpty().SetStr(hostile)
	for _, number := range []float64{math.NaN(), math.Inf(-1), 1e-9, 1e21, 0.5} {
		items.AppendEmpty().SetDouble(number)
	}
	return marshal(t, logs)
}

func FuzzParseAgreesWithPdata(f *testing.F) {
	record := []protowire.Number{1, 2, 2}
	pair := nested([]protowire.Number{6}, text("k", 1), text("v", 2, 1))
	for _, seed := range [][]byte{
		nil, []byte("plain text"), []byte("\n\x02hi"), []byte(`{"a":1}`), text("", 1, 2), text("", 1, 2, 2),
		everyField(f),
		encode(f, typical, func(r plog.LogRecord) { r.SetSeverityText("warning") }),
		slices.Concat(encode(f, typical), everyField(f)),
		text("old", 1, 1000, 2, 5, 1),
		nested([]protowire.Number{1}, text("old", 1000, 2, 5, 1), text("new", 2, 2, 5, 1)),
		nested([]protowire.Number{1}, text("a", 1, 1, 1), text("", 2, 2), text("b", 1, 1, 1), text("host", 1, 3, 2)),
		nested(record, pair, pair, text("first", 5, 1), text("", 5)),
		nested(record, text("short", 9)),
		text("deep", slices.Concat(record, []protowire.Number{5}, slices.Repeat([]protowire.Number{5, 1}, 48), []protowire.Number{1})...),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		original := bytes.Clone(payload)
		request := plogotlp.NewExportRequest()
		oracleErr := request.UnmarshalProto(payload)
		row, err := Parse(payload)
		if HasSeverity(payload, 0) != (err == nil) {
			t.Fatalf("HasSeverity disagrees with Parse, which returns %v", err)
		}
		if err == nil {
			if oracleErr != nil {
				t.Fatalf("accepted a row that pdata refuses: %v", oracleErr)
			}
			compare(t, row, request.Logs())
		}
		if !bytes.Equal(payload, original) {
			t.Fatal("the payload was changed")
		}
		if oracleErr != nil {
			return
		}
		// Pdata also tolerates groups and overlong numbers, so only its own encoding has to be accepted.
		canonical := marshal(t, request.Logs())
		isTooDeep := !checker{}.isValid(canonical, requestMessage, 0) && checker{}.isValid(canonical, requestMessage, -maxDepth)
		if _, err := Parse(canonical); (err == nil) != (request.Logs().LogRecordCount() > 0) && !isTooDeep {
			t.Fatalf("a row of %d records: %v", request.Logs().LogRecordCount(), err)
		}
	})
}

func compare(t *testing.T, row Row, logs plog.Logs) {
	var got, want []string
	var highest Severity
	for r := range row.Records {
		got = append(got, fmt.Sprintf("%d %d %d %q %q %d %d %x %x %q %q %q %q %d %q %q %q %d %q",
			r.Time, r.ObservedTime, r.SeverityNumber, r.SeverityText, r.EventName, r.Flags, r.DroppedAttributes, r.TraceID, r.SpanID,
			tokens(t, r.Body.AppendJSON(nil)), tokens(t, r.Attributes.AppendJSON(nil)),
			tokens(t, r.Resource.Attributes.AppendJSON(nil)), r.Resource.SchemaURL, r.Resource.DroppedAttributes,
			r.Scope.Name, r.Scope.Version, tokens(t, r.Scope.Attributes.AppendJSON(nil)), r.Scope.DroppedAttributes, r.Scope.SchemaURL))
		tokens(t, r.Resource.AppendEntitiesJSON(nil))
		highest = max(highest, r.Severity())
		if line := string(r.AppendLine(nil, LineOptions{})); printable.Name(line) != line {
			t.Fatalf("the line has control characters: %q", line)
		}
	}
	for _, resource := range logs.ResourceLogs().All() {
		for _, scope := range resource.ScopeLogs().All() {
			for _, r := range scope.LogRecords().All() {
				want = append(want, fmt.Sprintf("%d %d %d %q %q %d %d %s %s %q %q %q %q %d %q %q %q %d %q",
					r.Timestamp(), r.ObservedTimestamp(), r.SeverityNumber(), r.SeverityText(), r.EventName(), r.Flags(), r.DroppedAttributesCount(), r.TraceID(), r.SpanID(),
					valueTokens(r.Body()), mapTokens(r.Attributes()),
					mapTokens(resource.Resource().Attributes()), resource.SchemaUrl(), resource.Resource().DroppedAttributesCount(),
					scope.Scope().Name(), scope.Scope().Version(), mapTokens(scope.Scope().Attributes()), scope.Scope().DroppedAttributesCount(), scope.SchemaUrl()))
			}
		}
	}
	if !slices.Equal(got, want) || row.Len() != len(want) {
		t.Fatalf("%d records:\n got %s\nwant %s", row.Len(), got, want)
	}
	if !HasSeverity(row.payload, highest) || HasSeverity(row.payload, highest+1) {
		t.Fatalf("HasSeverity does not find %d as the highest level", highest)
	}
}

// tokens lists JSON text in order, so that repeated keys are compared too.
func tokens(t *testing.T, text []byte) (list []string) {
	if !json.Valid(text) || !utf8.Valid(text) {
		t.Fatalf("invalid JSON: %q", text)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for {
		token, err := decoder.Token()
		if err != nil {
			return list
		}
		if s, isString := token.(string); isString {
			token = strconv.Quote(s)
		}
		if number, isNumber := token.(json.Number); isNumber {
			token = strings.Replace(string(number), "e-0", "e-", 1)
		}
		list = append(list, fmt.Sprint(token))
	}
}

func stringToken(s string) string { return strconv.Quote(string([]rune(s))) }

func valueTokens(v pcommon.Value) []string {
	switch v.Type() {
	case pcommon.ValueTypeEmpty:
		return []string{"<nil>"}
	case pcommon.ValueTypeStr:
		return []string{stringToken(v.Str())}
	case pcommon.ValueTypeBytes:
		return []string{stringToken(base64.StdEncoding.EncodeToString(v.Bytes().AsRaw()))}
	case pcommon.ValueTypeMap:
		return mapTokens(v.Map())
	case pcommon.ValueTypeSlice:
		list := []string{"["}
		for _, item := range v.Slice().All() {
			list = append(list, valueTokens(item)...)
		}
		return append(list, "]")
	}
	if v.Type() == pcommon.ValueTypeDouble && (math.IsNaN(v.Double()) || math.IsInf(v.Double(), 0)) {
		return []string{stringToken(v.AsString())}
	}
	return []string{v.AsString()}
}

func mapTokens(m pcommon.Map) []string {
	list := []string{"{"}
	for key, value := range m.All() {
		list = append(append(list, stringToken(key)), valueTokens(value)...)
	}
	return append(list, "}")
}

func parse(t testing.TB, payload []byte) Row {
	t.Helper()
	row, err := Parse(payload)
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func TestValidUTF8IgnoresBytes(t *testing.T) {
	for payload, want := range map[string]bool{
		string(text("\xff", 1, 2, 2, 5, 7)): true,
		string(text("\xff", 1, 2, 2, 5, 1)): false,
		string(text("\xff", 1, 2, 2, 6, 1)): false,
	} {
		if got := parse(t, []byte(payload)).ValidUTF8(); got != want {
			t.Errorf("%q: %v", payload, got)
		}
	}
}

func TestARowBecomesBoundedText(t *testing.T) {
	resource := nested([]protowire.Number{1, 1}, text(serviceKey, 1), text(strings.Repeat("s", 1<<20), 2, 1))
	withRecords := func(n int) []byte {
		return nested([]protowire.Number{1}, resource, nested([]protowire.Number{2}, bytes.Repeat(text("", 2), n)))
	}
	record := parse(t, withRecords(maxRecords)).First()
	if line := record.AppendLine(nil, LineOptions{}); len(line) > 2*maxServiceBytes || !bytes.HasSuffix(line, []byte("s…")) {
		t.Errorf("the line has %d bytes", len(line))
	}
	if _, err := Parse(withRecords(maxRecords + 1)); err == nil {
		t.Error("a row with too many records was accepted")
	}
}

func TestServiceOfResourceScopeOrRecord(t *testing.T) {
	named := func(name string, path ...protowire.Number) []byte {
		return nested(path, text(serviceKey, 1), text(name, 2, 1))
	}
	for want, names := range map[string][3]string{"r": {"r", "s", "l"}, "s": {"", "s", "l"}, "l": {"", "", "l"}, "": {}} {
		scope := nested([]protowire.Number{2}, named(names[1], 1, 3), named(names[2], 2, 6))
		record := parse(t, nested([]protowire.Number{1}, named(names[0], 1, 1), scope)).First()
		if got := record.Service(); string(got.Bytes()) != want || (got.Kind == Empty) != (want == "") {
			t.Errorf("%q: %+v", names, got)
		}
	}
}

func TestEntitiesAsJSON(t *testing.T) {
	entity := nested([]protowire.Number{1, 3}, text("host", 2), text("host.id", 3), text("host.name", 3))
	resource := parse(t, nested([]protowire.Number{1}, entity, text("", 2, 2))).First().Resource
	const want = `[{"type":"host","schema_url":"","id_keys":["host.id","host.name"],"description_keys":[]}]`
	if got := string(resource.AppendEntitiesJSON(nil)); got != want || !resource.HasEntities {
		t.Errorf("got %s", got)
	}
}

func TestReadingDoesNotAllocate(t *testing.T) {
	payload, buffer := encode(t, typical), make([]byte, 0, 1<<10)
	allocations := testing.AllocsPerRun(10, func() {
		HasSeverity(payload, Warn)
		for r := range parse(t, payload).Records {
			r.AppendLine(r.Attributes.AppendJSON(buffer), LineOptions{Color: true})
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations per row", allocations)
	}
}

func BenchmarkRow(b *testing.B) {
	payload, buffer := encode(b, typical), make([]byte, 0, 1<<10)
	b.Run("severity", func(b *testing.B) {
		for b.Loop() {
			HasSeverity(payload, Fatal)
		}
	})
	b.Run("line", func(b *testing.B) {
		for b.Loop() {
			row, _ := Parse(payload)
			for r := range row.Records {
				r.AppendLine(buffer, LineOptions{})
			}
		}
	})
}
