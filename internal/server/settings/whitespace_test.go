package settings

import (
	"strings"
	"testing"
)

func TestErrorsNameInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"writer:\n\tshards: 1\n":           "line 2 is indented with a tab",
		"writer:\r\n  a: 1\r\n\tb: 2\r\n":  "line 3 is indented with a tab",
		"a: 1\nb:\u00a02\n":                "line 2 contains a no-break space",
		"a:\u00a01\n":                      "line 1 contains a no-break space",
		"writer:\n\u00a0\u00a0shards: 1\n": "no-break space",
		"\u200ba: 1\n":                     "U+200B",
	} {
		if _, err := parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	if hint := whitespaceHint([]byte("\ufeff# a\u00a0b\na:\tx\u00a0y\nb: [\n")); hint != "" {
		t.Errorf("valid characters are blamed: %s", hint)
	}
}

func FuzzWhitespaceHint(f *testing.F) {
	f.Add("a:\n\t- b:\u00a0\xff")
	f.Fuzz(func(t *testing.T, text string) {
		hasSuspect := strings.Contains(text, "\t") || unusualSpaceIn(text) != ""
		if hint := whitespaceHint([]byte(text)); hint != "" && !hasSuspect {
			t.Errorf("%q: %s", text, hint)
		}
	})
}
