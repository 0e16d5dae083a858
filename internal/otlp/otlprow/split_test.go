package otlprow

import (
	"reflect"
	"slices"
	"testing"
)

func FuzzSplitAgreesWithParse(f *testing.F) {
	one := encode(f, typical)
	if _, _, ok := Split(nil, one); !ok {
		f.Fatal("a row of the receiver does not split")
	}
	for _, seed := range [][]byte{one, everyField(f), encode(f, typical, typical), slices.Concat(one, one), text("new", 1, 2, 2, 99), one[:len(one)-1]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		origin, message, ok := Split(nil, payload)
		var got Record
		if !ok || !got.DecodeExact(message) {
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
		got.Resource, got.Scope = shell.First().Resource, shell.First().Scope
		sameFlaws := shell.ValidUTF8() == whole.ValidUTF8() && shell.HasUnknownFields() == whole.HasUnknownFields()
		if whole.Len() != 1 || !sameFlaws || !reflect.DeepEqual(got, whole.First()) {
			t.Fatalf("got %+v, want %+v", got, whole.First())
		}
	})
}
