package schemas

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

func long(n int64) string { return string(binary.AppendVarint(nil, n)) }

func delimited(number protowire.Number, value string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value))
}

func nested(levels int, wrap func(string) string) (data string) {
	for range levels {
		data = wrap(data)
	}
	return data
}

// doubling returns a schema whose only value takes no bytes, and has 2^60 parts.
func doubling() string {
	fields := `{"name":"f0","type":{"type":"record","name":"R0","fields":[]}}`
	for i := range 60 {
		fields += fmt.Sprintf(`,{"name":"f%d","type":{"type":"record","name":"R%[1]d","fields":[
			{"name":"a","type":"R%d","default":{}},{"name":"b","type":"R%[2]d","d\u0065fault":{}}]}}`, i+1, i)
	}
	return `{"type":"record","name":"All","fields":[` + fields + `]}`
}

const (
	avroList    = `{"type":"record","name":"a.L","fields":[{"name":"v","type":"long"},{"name":"next","type":["null","L"],"default":7}]}`
	avroNulls   = `{"type":"array","items":{"type":"array","items":"null"}}`
	avroDecimal = `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`
	proto3      = `syntax = "proto3"; `
	protoTree   = proto3 + `import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
		message T { repeated T t = 1; google.protobuf.Any any = 2; google.protobuf.Timestamp at = 3; } // it's {
		message U { message V { uint64 n = 1; } map<string, bool> m = 1; repeated sint32 s = 2; }`
)

type example struct {
	name, format, schema, data, want string
	err                              error
}

func avroExamples() []example {
	return []example{
		{name: "recursion", schema: avroList, data: long(math.MaxInt64) + "\x02\x01\x00", want: `{"v":9223372036854775807,"next":{"v":-1,"next":null}}`},
		{name: "sized blocks", schema: `{"type":"map","values":"boolean"}`, data: "\x01\x06\x02<\x01\x02\x02\"\x00\x00", want: `{"<":true,"\"":false}`},
		{name: "enum", schema: `{"type":"enum","name":"E","symbols":["a","default"]}`, data: "\x02", want: `"default"`},
		{name: "fixed", schema: `{"type":"fixed","name":"F","size":2}`, data: "\x00\xff", want: `"AP8="`},
		{name: "floats", schema: `{"type":"array","items":"float"}`, data: "\x04\xcd\xcc\xcc\x3d\x00\x00\xc0\x7f\x00", want: `[0.1,"NaN"]`},
		{name: "decimal", schema: avroDecimal, data: "\x04\xff\x6a", want: `-1.50`},
		{name: "time", schema: `{"type":"long","logicalType":"timestamp-micros"}`, data: long(1), want: `"1970-01-01T00:00:00.000001Z"`},
		{name: "far time", schema: `{"type":"long","logicalType":"timestamp-millis"}`, data: long(math.MinInt64), want: `-9223372036854775808`},
		{name: "trailing bytes", schema: `"int"`, data: "\x02\x02", err: errMismatch},
		{name: "long string", schema: `"string"`, data: long(1 << 60), err: errMismatch},
		{name: "deep list", schema: avroList, data: strings.Repeat("\x02", 1000), err: errTooDeep},
		{name: "endless record", schema: `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, err: errTooDeep},
		{name: "huge block", schema: avroNulls, data: "\x02" + long(math.MinInt64) + "\x00\x00\x00", err: errTooLarge},
		{name: "many blocks", schema: avroNulls, data: long(100) + strings.Repeat(long(4000)+"\x00", 100) + "\x00", err: errTooLarge},
		{name: "doubling", schema: doubling(), err: errTooLarge},
		{name: "huge decimal", schema: avroDecimal, data: long(500) + strings.Repeat("x", 500), err: errTooLarge},
		{name: "huge scale", schema: `{"type":"bytes","logicalType":"decimal","precision":60000,"scale":60000}`, data: "\x02\x01", err: errTooLarge},
		{name: "deep schema", schema: strings.Repeat("[", 500), err: errLargeSchema},
		{name: "long name", schema: `{"namespace":"` + strings.Repeat("x", 500) + `"}`, err: errLargeSchema},
		{name: "unknown type", schema: `"Other"`, err: errBadSchema},
	}
}

func examples() []example {
	const p = formatProtobuf
	compiled := func(message string) string { return base64.StdEncoding.EncodeToString([]byte(delimited(4, message))) }
	inAny := func(inner string) string { return delimited(2, delimited(1, "x/T")+delimited(2, inner)) }
	return append(avroExamples(), []example{
		{"well-known types", p, protoTree, "\x00" + inAny(delimited(3, "\x08\x01")), `{"t":[],"any":{"@type":"x/T","t":[],"at":"1970-01-01T00:00:01Z"}}`, nil},
		{"second message", p, protoTree, "\x02\x02" + delimited(1, delimited(1, "k")) + delimited(2, "\x01\x02"), `{"m":{"k":false},"s":[-1,1]}`, nil},
		{"nested message", p, protoTree, "\x04\x02\x00\x08" + long(math.MinInt64), `{"n":"18446744073709551615"}`, nil},
		{"index after a map", p, proto3 + `message M { map<int32, bool> m = 1; message N { bool b = 1; } }`, "\x04\x00\x00", `{"b":false}`, nil},
		{"built-in imports", p, proto3 + `import "confluent/meta.proto"; import "google/type/date.proto";
			message M { google.type.Date d = 1 [(confluent.field_meta) = {doc: "x"}]; }`, "\x00\x0a\x02\x10\x03", `{"d":{"year":0,"month":3,"day":0}}`, nil},
		{"group and extension", p, `message M { optional group G = 1 { optional int32 n = 2; } extensions 3; } extend M { optional bool x = 3; }`, "\x00\x0b\x10\x01\x0c\x18\x01", `{"G":{"n":1},"[x]":true}`, nil},
		{"descriptor", p, compiled(delimited(1, "M") + delimited(2, delimited(1, "b")+"\x18\x01\x20\x01\x28\x08") + delimited(2, delimited(1, "c_d")+"\x18\x02\x20\x01\x28\x08")), "\x00\x08\x01", `{"b":true}`, nil},
		{"long name in a descriptor", p, compiled(delimited(1, strings.Repeat("M", 300))), "", "", errLargeSchema},
		{"bad index", p, protoTree, "\x02\x08", "", errMismatch},
		{"many indexes", p, protoTree, long(1 << 60), "", errMismatch},
		{"unknown field", p, protoTree, "\x00\x48\x01", "", errMismatch},
		{"wrong wire type", p, protoTree, "\x00\x08\x01", "", errMismatch},
		{"split Any", p, protoTree, "\x00" + inAny("") + inAny(""), "", errMismatch},
		{"foreign Any", p, protoTree, "\x00" + delimited(2, delimited(1, "x/Y")), "", errAnyType},
		{"deep message", p, protoTree, "\x00" + nested(200, func(s string) string { return delimited(1, s) }), "", errTooDeep},
		{"deep Any", p, protoTree, "\x00" + nested(200, inAny), "", errTooDeep},
		{"many messages", p, protoTree, "\x00" + strings.Repeat("\x0a\x00", 30_000), "", errTooLarge},
		{"deep option", p, "option (a) = " + strings.Repeat("{a /*}*/", 200), "", "", errLargeSchema},
		{"long option path", p, "option (a)" + strings.Repeat(" . a", 200), "", "", errLargeSchema},
		{"import cycle", p, `import "` + rootFile + `";`, "", "", errBadSchema},
		{"JSON", formatJSON, "", `{"n": 9007199254740993, "s": "\u00e9\\u0041"}`, `{"n":9007199254740993,"s":"é\\u0041"}`, nil},
		{"bad JSON", formatJSON, "", `{`, "", errMismatch},
		{"large JSON", formatJSON, "", strings.Repeat("1", maxDataBytes+1), "", errTooLarge},
		{"other format", "XML", "", "", "", errFormat},
	}...)
}

func (e example) compile(t testing.TB) (*schema, error) {
	return compile(t.Context(), []source{{Format: e.format, Text: e.schema, name: rootFile}})
}

func TestDecode(t *testing.T) {
	for _, e := range examples() {
		var text []byte
		s, err := e.compile(t)
		if err == nil {
			text, err = s.decode([]byte(e.data))
		}
		if !errors.Is(err, e.err) || err == nil && string(text) != e.want {
			t.Errorf("%s: got %.200s, %v; want %s, %v", e.name, text, err, e.want, e.err)
		}
	}
}

func checkDecoded(t *testing.T, s *schema, data []byte) {
	if text, err := s.decode(data); err == nil && (!json.Valid(text) || !utf8.Valid(text)) {
		t.Fatalf("not JSON: %q", text)
	}
}

func FuzzRecord(f *testing.F) {
	var compiled []*schema
	for _, e := range examples() {
		if s, err := e.compile(f); err == nil && len(e.schema)+len(e.data) < 1000 {
			f.Add(uint8(len(compiled)), []byte(e.data))
			compiled = append(compiled, s)
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, data []byte) { checkDecoded(t, compiled[int(i)%len(compiled)], data) })
}

func FuzzSchema(f *testing.F) {
	for _, e := range examples() {
		if e.err == nil {
			f.Add(e.format, e.schema, []byte(e.data))
		}
	}
	f.Fuzz(func(t *testing.T, format, text string, data []byte) {
		if s, err := (example{format: format, schema: text}).compile(t); err == nil {
			checkDecoded(t, s, data)
		}
	})
}
