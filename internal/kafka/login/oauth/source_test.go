package oauth

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/strandline/strandline/internal/harness/oidctest"
)

func writeFile(t *testing.T, path string, contents []byte) string {
	t.Helper()
	if err := os.WriteFile(path, contents, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func authorityOf(t *testing.T, server *httptest.Server) string {
	return writeFile(t, filepath.Join(t.TempDir(), "ca.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
}

func TestKeyFileIsRotated(t *testing.T) {
	t.Parallel()
	source, path := oidctest.Start(t), filepath.Join(t.TempDir(), "keys.json")
	cfg := Config{Issuer: "any text", Keys: "file://" + path, Audience: []string{oidctest.Audience}}
	if err := cfg.CheckFiles(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	v, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	claims := source.Claims("alice", time.Hour)
	claims.Issuer = cfg.Issuer
	for range 2 {
		source.Rotate()
		source.RemoveOldKeys()
		keys, err := json.Marshal(jose.JSONWebKeySet{Keys: source.PublicKeys()})
		writeFile(t, path, keys)
		if err := errors.Join(err, v.keys.refresh(t.Context())); err != nil || len(*v.keys.current.Load()) != 1 {
			t.Fatalf("got the keys %v: %v", v.keys.current.Load(), err)
		}
		expect(t, v, source.Sign(claims), nil)
	}
	expect(t, v, source.Token("of another issuer", time.Hour), errClaims)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if v.keys.refresh(t.Context()) == nil {
		t.Error("a missing file was accepted")
	}
	expect(t, v, source.Sign(claims), nil)
	writeFile(t, path, []byte(`{"keys":[`))
	if v.keys.refresh(t.Context()) == nil {
		t.Error("a partly written file was accepted")
	}
	if keys := *v.keys.current.Load(); len(keys) != 0 {
		t.Errorf("%d keys that the file no longer lists still verify tokens", len(keys))
	}
}

func TestKeysWithAPrivateCAAndAToken(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/", http.StatusFound)
		case r.Header.Get("Authorization") != "Bearer valid":
			w.WriteHeader(http.StatusForbidden)
		default:
			respond(`{"keys":[]}`)(w, r)
		}
	}))
	defer server.Close()
	ca, token := authorityOf(t, server), writeFile(t, filepath.Join(t.TempDir(), "token"), []byte("valid\n"))
	for advice, cfg := range map[string]Config{
		"":                             {Keys: server.URL + "?app=1", CAFile: ca, TokenFile: token},
		"--kafka-oidc-ca":              {Keys: server.URL},
		"--kafka-oidc-keys-token-from": {Keys: server.URL, CAFile: ca},
		"set --kafka-oidc-keys":        {Issuer: server.URL, CAFile: ca},
		"needs a URL":                  {Issuer: server.URL, CAFile: ca, TokenFile: token},
		"redirects":                    {Keys: server.URL + "/moved", CAFile: ca, TokenFile: token},
		"names a file":                 {Keys: token, CAFile: ca},
	} {
		fetch, err := newKeySource(cfg)
		if err == nil {
			_, err = fetch(t.Context())
		}
		if (err == nil) != (advice == "") || err != nil && !strings.Contains(err.Error(), advice) {
			t.Errorf("got %v, want the advice %q", err, advice)
		}
	}
}

func TestOnlyTheNamedClaimsHoldTheAudience(t *testing.T) {
	t.Parallel()
	v := Verifier{cfg: Config{Audience: []string{"app"}, AudienceClaims: []string{"client_id", "azp"}}}
	for text, want := range map[string]error{
		`{"client_id":"app"}`:                nil,
		`{"azp":["other","app"]}`:            nil,
		`{"client_id":"other","aud":"app"}`:  errAudience,
		`{"aud":"app"}`:                      errNoAudience,
		`{"client_id":null,"azp":["app",1]}`: errNoAudience,
	} {
		var claims claimSet
		if err := json.Unmarshal([]byte(text), &claims); err != nil {
			t.Fatal(err)
		}
		if err := v.checkAudience(claims); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}
