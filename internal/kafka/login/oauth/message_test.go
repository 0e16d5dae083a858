package oauth

import (
	"strings"
	"testing"
)

// messages maps inputs, with "|" for the separator, to their contents. The zero value means invalid.
func messages() map[string]message {
	return map[string]message{
		"n,,|auth=Bearer t||":                    {token: "t"},
		"y,,|host=h,|auth=bEARER  t|trace=a=b||": {token: "t"},
		"n,a=x=2Cy=3D2C,|auth=Bearer t||":        {authorizationID: "x,y=2C", token: "t"},
		"":                                       {},
		"|":                                      {},
		"n,|auth=Bearer t||":                     {},
		"n,,|auth=Bearer t|":                     {},
		"n,,|auth=Bearer t|||":                   {},
		"n,,|auth=Bearer ||":                     {},
		"n,,|auth=Basic t||":                     {},
		"n,,|host=h||":                           {},
		"n,,|auth=Bearer t|auth=Bearer u||":      {},
		"n,a=x=y,|auth=Bearer t||":               {},
		"p=tls-unique,,|auth=Bearer t||":         {},
	}
}

func wire(text string) []byte { return []byte(strings.ReplaceAll(text, "|", separator)) }

func TestParseMessage(t *testing.T) {
	for input, want := range messages() {
		got, err := parseMessage(wire(input))
		if got != want || (err != nil) != (want == message{}) {
			t.Errorf("%q: got %+v (%v), want %+v", input, got, err, want)
		}
	}
}

func FuzzParseMessage(f *testing.F) {
	for input := range messages() {
		f.Add(wire(input))
	}
	escaper := strings.NewReplacer(",", "=2C", "=", "=3D")
	f.Fuzz(func(t *testing.T, raw []byte) {
		parsed, err := parseMessage(raw)
		if err != nil {
			return
		}
		encoded := "n,a=" + escaper.Replace(parsed.authorizationID) + ",\x01auth=Bearer " + parsed.token + "\x01\x01"
		if again, err := parseMessage([]byte(encoded)); again != parsed {
			t.Errorf("%+v became %+v (%v)", parsed, again, err)
		}
	})
}
