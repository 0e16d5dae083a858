package rowformat

import (
	"bytes"
	"strings"
	"testing"
)

func checkPrefixes(t *testing.T, b []byte) {
	before := func(special string) (n int) {
		for n < len(b) && b[n] >= ' ' && strings.IndexByte(special, b[n]) < 0 {
			n++
		}
		return n
	}
	if got, want := literalPrefix(b), before(`"\`); got != want {
		t.Fatalf("literalPrefix(%q) = %d, want %d", b, got, want)
	}
	if got, want := UnescapedPrefix(b), before("\"\\<>&\xe2"); got != want {
		t.Fatalf("UnescapedPrefix(%q) = %d, want %d", b, got, want)
	}
}

func TestPrefixesOfEveryPairOfBytes(t *testing.T) {
	t.Parallel()
	for at := range 18 {
		b := bytes.Repeat([]byte{'a'}, 19)
		for pair := range 1 << 16 {
			b[at], b[at+1] = byte(pair), byte(pair>>8)
			checkPrefixes(t, b)
		}
	}
}

func FuzzPrefixes(f *testing.F) {
	f.Add([]byte("0123456789 \u00e4\u2028 <a href=\"b\">\\\n"))
	f.Fuzz(checkPrefixes)
}
