package s3store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestProfileInTheURLOverridesTheEnvironment(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[vault]\naws_access_key_id=vault\naws_secret_access_key=secret\n[keyless]\nregion=us-east-1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	keyOf := func(query string) (string, error) {
		cfg, err := ParseURL("s3://bucket" + query)
		if err != nil {
			return "", err
		}
		loaded, err := cfg.load(t.Context())
		if err != nil {
			return "", err
		}
		v, err := loaded.Credentials.Retrieve(t.Context())
		return v.AccessKeyID, err
	}
	for query, want := range map[string]string{"": "environment", "?profile=vault": "vault"} {
		if got, err := keyOf(query); err != nil || got != want {
			t.Errorf("%q: got the key %q, want %q: %v", query, got, want, err)
		}
	}
	for _, name := range []string{"missing", "keyless"} {
		if _, err := keyOf("?profile=" + name); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("profile %s: got %v", name, err)
		}
	}
}
