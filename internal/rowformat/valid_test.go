package rowformat

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

const everyJSONForm = ` {"a" : [1,-0.5e+10, 20E3,true,false,null,{ },[]],"long enough \u00eF\n\\":{"é":""},"\u006b":{"x":1},"":{"x":2}} `

func compareValidators(t *testing.T, text []byte) {
	t.Helper()
	if got, want := validJSON(text), json.Valid(text); got != want {
		t.Fatalf("%.200q: valid is %v, want %v", text, got, want)
	}
	fields := []fieldSearch{{path: "a"}, {path: "k.x"}, {path: ".x"}}
	isObject := scanObject(text, fields)
	if isObject != (checkObject(text) == nil) {
		t.Fatalf("%.200q: scanObject returned %v", text, isObject)
	}
	for _, f := range fields {
		if isObject && !slices.Equal(f.found, lookup(text, f.path)) {
			t.Fatalf("%.200q: found %q at %s", text, f.found, f.path)
		}
	}
}

func TestValidJSONAgreesAfterEveryEdit(t *testing.T) {
	text := []byte(everyJSONForm)
	for i := range text {
		compareValidators(t, text[:i])
		compareValidators(t, slices.Concat(text[:i], text[i+1:]))
		for c := range 256 {
			compareValidators(t, slices.Concat(text[:i], []byte{byte(c)}, text[i:]))
			compareValidators(t, slices.Concat(text[:i], []byte{byte(c)}, text[i+1:]))
		}
	}
	for _, depth := range []int{maxNesting - 1, maxNesting, 10_000} {
		compareValidators(t, []byte(`{"deep":`+strings.Repeat("[", depth)+strings.Repeat("]", depth)+`,"a":1}`))
	}
}

func TestKeyFieldDoesNotAllocate(t *testing.T) {
	d, line := Decoder{Format: Lines, KeyField: "k.x"}, []byte(`{"a":[1],"k":{"x":"s"}}`)
	var row segment.Row
	allocs := testing.AllocsPerRun(10, func() {
		if _, err := d.Decode(line, &row); err != nil {
			t.Fatal(err)
		}
	})
	if allocs != 0 || string(d.Key) != "s" {
		t.Errorf("key %q with %v allocations", d.Key, allocs)
	}
}

func FuzzValidJSON(f *testing.F) {
	for _, seed := range []string{everyJSONForm, "", "-", "1.", "01", `"\u12`, "1e5"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(compareValidators)
}
