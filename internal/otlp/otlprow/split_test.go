package otlprow

import (
	"reflect"
	"slices"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog"
)

func TestStoredAttributesTakeTheFastPath(t *testing.T) {
	_, record, _ := Split(nil, encode(t, typical))
	var got []byte
	for f := (fields{message: record}); f.find(recordAttributes); {
		extended, common := appendCommonPair(got, f.bytes)
		if !common {
			t.Fatalf("%q is not a common pair", f.bytes)
		}
		got = extended
	}
	if want := `"order":17"reason":"card declined"`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzSplitAgreesWithParse(f *testing.F) {
	one := encode(f, typical)
	if _, _, ok := Split(nil, one); !ok {
		f.Fatal("a row of the receiver does not split")
	}
	for _, seed := range [][]byte{one, everyField(f), encode(f, typical, typical), slices.Concat(one, one), text("new", 1, 2, 2, 99), one[:len(one)-1]} {
		f.Add(seed)
	}
	for _, value := range []string{"plain text value", "a\"", "12345678\\", "1234567\n9", "12345678é", "12345678\xff", ""} {
		f.Add(encode(f, func(r plog.LogRecord) { r.Attributes().PutStr("k", value); r.Attributes().PutInt(value, -1) }))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		origin, message, ok := Split(nil, payload)
		var got Record
		attributes, exact := got.DecodeExact(nil, message)
		if !ok || !exact {
			return
		}
		shell, shellErr := Parse(origin)
		whole, err := Parse(payload)
		if (shellErr == nil) != (err == nil) {
			t.Fatalf("the origin has the error %v, and the row %v", shellErr, err)
		}
		if err != nil {
			return
		}
		if want := whole.First().Attributes.AppendJSON(nil); string(attributes) != string(want) {
			t.Fatalf("the attributes are %s, want %s", attributes, want)
		}
		got.Resource, got.Scope = shell.First().Resource, shell.First().Scope
		sameFlaws := shell.ValidUTF8() == whole.ValidUTF8() && shell.HasUnknownFields() == whole.HasUnknownFields()
		if whole.Len() != 1 || !sameFlaws || !reflect.DeepEqual(got, whole.First()) {
			t.Fatalf("got %+v, want %+v", got, whole.First())
		}
	})
}
