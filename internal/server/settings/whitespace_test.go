package settings

import (
	"regexp"
	"testing"
)

func TestErrorsPointToInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"writer:\n\tshards: 1\n":           "line 2.*tabs",
		"a: 1\nb:\u00a02\n":                "line 2.*no-break spaces",
		"a:\u00a01\n":                      "f:1.*no-break spaces",
		"writer:\n\u00a0\u00a0shards: 1\n": `f:2.*\\u00a0`,
		"\u200ba: 1\n":                     `f:1.*\\u200b`,
		"a\x00:\x00 \x001\x00":             "line 1.*iconv",
	} {
		if _, err := parse("f", []byte(text)); err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
