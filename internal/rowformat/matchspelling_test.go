package rowformat

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func checkKind(t *testing.T, data []byte) {
	want := utf8Text
	if hasBinaryControl(data) {
		want = binaryData
	} else if !utf8.Valid(data) {
		want = otherText
	}
	if got := kindOf(data); got != want {
		t.Fatalf("%q: got kind %d, want %d", data, got, want)
	}
}

func TestKindAtEachOffset(t *testing.T) {
	for _, odd := range []string{"", "\x00", "\x1f", "\n", "\x7f", "\x80", "\xff", "é", "\n\x00", "é\x01"} {
		for size := range 100 {
			for at := range size + 1 {
				checkKind(t, []byte(strings.Repeat(" ", at)+odd+strings.Repeat("~", size-at)))
			}
		}
	}
}

func FuzzKind(f *testing.F) {
	f.Add([]byte("a line that is longer than two blocks, and has Renée in it\tand a tab"))
	f.Fuzz(checkKind)
}
