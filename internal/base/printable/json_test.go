package printable

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func FuzzJSON(f *testing.F) {
	for _, text := range []string{"plain é 世界", "\u009b31m\u0085\x7f", `\\` + "\u202e\u2066\u200f\u061c\u2028", "\x9b\xc2"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		in := []byte(`"` + text + `"`)
		var want, got string
		if json.Unmarshal(in, &want) != nil {
			return
		}
		out := JSON(in)
		if err := json.Unmarshal(out, &got); err != nil || got != want {
			t.Fatalf("%q became %q: %v", in, out, err)
		}
		acts := func(r rune) bool { return r > '~' && (isControl(r) || unicode.Is(unicode.Bidi_Control, r)) }
		if !utf8.Valid(out) || bytes.ContainsFunc(out, acts) {
			t.Fatalf("%q is not safe for a terminal", out)
		}
		if utf8.ValidString(text) && !strings.ContainsFunc(text, acts) && !bytes.Equal(in, out) {
			t.Fatalf("%q was changed to %q", in, out)
		}
	})
}
