package rowformat

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
)

func FuzzElements(f *testing.F) {
	for _, seed := range []string{"[]", " [ ] ", `[1,"]",[2,[]],{"a":[3]},null]`, "[\n-1e3\n, true ]"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want []json.RawMessage
		if json.Unmarshal(text, &want) != nil || want == nil {
			return
		}
		if got := slices.Collect(Elements(text)); !slices.EqualFunc(got, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
