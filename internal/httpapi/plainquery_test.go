package httpapi

import (
	"net/url"
	"slices"
	"testing"
)

func FuzzPlainQuery(f *testing.F) {
	for _, raw := range []string{
		"", "ack", "ack=shared", "txn=a=b&ack=local", "ack=&ack=shared", "%61ck=shared", "ack=local&%61ck=shared",
		"ack=a+b", "ack=a;txn=b", "txn=%zz&ack=shared", "&&ack=local&", "back=shared", "=ack",
	} {
		f.Add(raw)
	}
	known := []string{"ack", "txn"}
	f.Fuzz(func(t *testing.T, raw string) {
		parsed, err := url.ParseQuery(raw)
		if got, want := queryValue(raw, "ack"), parsed.Get("ack"); got != want {
			t.Errorf("ack is %q, want %q", got, want)
		}
		valid := err == nil
		for name, values := range parsed {
			valid = valid && len(values) == 1 && slices.Contains(known, name)
		}
		if err := checkQuery(raw, known); (err == nil) != valid {
			t.Errorf("checkQuery returned %v, but valid is %t", err, valid)
		}
	})
}
