package gcsstore

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func TestParseURL(t *testing.T) {
	got, err := ParseURL("gs://logs/a/b/?endpoint=https://private:8443&ca=ca.pem")
	if want := (Config{Bucket: "logs", Prefix: "a/b", Endpoint: "https://private:8443", CAFile: "ca.pem"}); err != nil || got != want {
		t.Errorf("got %+v: %v", got, err)
	}
	for _, raw := range []string{
		"gs://", "gs://Logs", "gs://logs:80", "gs://logs/a/../b", "gs://a:SECRET@logs", "gs://logs?token=SECRET", "gs://logs?endpoint=",
		"gs://logs?endpoint=host", "gs://logs?endpoint=https://a:SECRET@host", "gs://logs?endpoint=https://host/SECRET",
	} {
		if _, err := ParseURL(raw); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v", raw, err)
		}
	}
}

func FuzzNames(f *testing.F) {
	f.Add("gs://logs/a?endpoint=http://127.0.0.1:1")
	f.Add("_uploads@/seg/a@ID@open")
	f.Fuzz(func(t *testing.T, text string) {
		if cfg, err := ParseURL(text); err == nil && (escape(cfg.Bucket) != cfg.Bucket || strings.Contains(cfg.Endpoint, "@")) {
			t.Errorf("accepted %+v", cfg)
		}
		if u, ok := uploadOf(text); ok && !strings.HasPrefix(text, u.prefix()) {
			t.Errorf("aborting %v would not delete %q", u, text)
		}
		if isTemporary(text) && objstore.CheckKey(text) == nil {
			t.Errorf("the valid key %q is hidden", text)
		}
	})
}
