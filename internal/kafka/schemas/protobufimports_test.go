package schemas

import (
	"fmt"
	"strings"
	"testing"
)

func TestSchemaCanImportAllBuiltinFiles(t *testing.T) {
	var imports strings.Builder
	for folder, names := range map[string]string{
		"confluent":       "meta type/decimal types/decimal type/variant",
		"google/protobuf": "any api descriptor duration empty field_mask source_context struct timestamp type wrappers",
		"google/type":     "calendar_period color date datetime dayofweek decimal expr fraction interval latlng money month phone_number postal_address quaternion timeofday",
	} {
		for name := range strings.FieldsSeq(names) {
			fmt.Fprintf(&imports, `import "%s/%s.proto";`, folder, name)
		}
	}
	decode, err := compileProtobuf([]source{{name: rootFile, Text: proto3 + imports.String() + `message M {
		google.type.Month m = 1 [(confluent.field_meta) = {rules: [{name: "r", expr: "true"}]}];
		google.type.Interval i = 2;
		google.type.PhoneNumber p = 3; }`}})
	if err != nil {
		t.Fatal(err)
	}
	got, err := decode([]byte("\x00\x08\x0c" + delimited(2, delimited(2, "\x08\x01")) + delimited(3, delimited(1, "+1"))))
	const want = `{"m":"DECEMBER","i":{"end_time":"1970-01-01T00:00:01Z"},"p":{"e164_number":"+1","extension":""}}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
