package s3wire

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

func TestAPlainStoreNeedsCertificatesOnlyForItsProxy(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", filepath.Join(t.TempDir(), "missing.pem"))
	for proxy, want := range map[string]error{"http://127.0.0.1:1": nil, "https://127.0.0.1:1": fs.ErrNotExist} {
		t.Setenv("HTTP_PROXY", proxy)
		if _, err := NewTransport(Options{Plain: true}); !errors.Is(err, want) {
			t.Errorf("with the proxy %s: %v, want %v", proxy, err, want)
		}
	}
}
