package printable

import "testing"

func TestEscapes(t *testing.T) {
	for in, want := range map[string]string{
		"café/日本 \\ \ufffd": "café/日本 \\ \ufffd",
		"a\x1b[2Jb":         `a\x1b[2Jb`,
		"\t\r\n\x00\x7f":    `\t\r\n\x00\x7f`,
		"\u009b\u202e\xff.": `\u009b\u202e\xff.`,
	} {
		if got := Name(in); got != want {
			t.Errorf("Name(%q) = %q, want %q", in, got, want)
		}
	}
	if got := Text("a\n\tb\r"); got != "a\n\tb\\r" {
		t.Errorf("Text = %q", got)
	}
}
