package settings

import (
	"strings"
	"testing"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "0.0GiB": 0, "2.0": 2, "64MiB": 64 << 20, "0.5 GiB": 1 << 29, "1,500MiB": 1500 << 20} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "0.5", "1.5B", ".5", "0.0001KiB", "1,5GiB", "0,500GiB", "9EiB"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q is read as %d", text, got)
		}
	}
}

func FuzzParseSize(f *testing.F) {
	f.Add("0.5")
	f.Add("1,500MiB")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseSize(text)
		if err == nil && (n < 0 || n == 0 && strings.ContainsAny(text, "123456789")) {
			t.Errorf("%q is read as %d", text, n)
		}
	})
}
