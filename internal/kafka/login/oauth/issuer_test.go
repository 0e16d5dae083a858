package oauth

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/oidctest"
)

// newIssuer makes no requests.
func TestIssuerURLs(t *testing.T) {
	for address, valid := range map[string]bool{
		"https://login.example/realms/a": true,
		"http://localhost:8080":          true,
		"http://[::1]:8080":              true,
		"http://login.example":           false,
		"http://localhost.example":       false,
		"ftp://localhost":                false,
		"login.example":                  false,
		"https://a:b@login.example":      false,
		"https://login.example?a":        false,
	} {
		if _, err := newIssuer(Config{Issuer: address}); (err == nil) != valid {
			t.Errorf("%s: got %v", address, err)
		}
	}
}

// fetchFrom fetches from an https issuer whose keys the handler serves.
func fetchFrom(t *testing.T, keys http.Handler) (keySet, error) {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle("/keys", keys)
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer":"https://%s","jwks_uri":"https://%[1]s/keys"}`, r.Host)
	})
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	source, err := newIssuer(Config{Issuer: server.URL, CAFile: authorityOf(t, server)})
	if err != nil {
		t.Fatal(err)
	}
	return source.fetchKeys(t.Context())
}

func respond(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func TestKeysAreNotFetchedOverPlainHTTP(t *testing.T) {
	redirect := http.RedirectHandler(oidctest.Start(t).KeysURL, http.StatusFound)
	if _, err := fetchFrom(t, redirect); !errors.Is(err, errInsecure) {
		t.Errorf("got %v", err)
	}
}

func TestBrokenKeySetsFailTheFetch(t *testing.T) {
	for _, body := range []string{"<html>", "{}", strings.Repeat(" ", maxResponseBytes) + `{"keys":[]}`} {
		if _, err := fetchFrom(t, respond(body)); err == nil {
			t.Errorf("%.20q was accepted", body)
		}
	}
}

func TestUnusableKeysAreSkipped(t *testing.T) {
	signing, err := oidctest.Start(t).PublicKeys()[0].MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	encrypting := strings.Replace(string(signing), `"sig"`, `"enc"`, 1)
	body := fmt.Sprintf(`{"keys":[{"kty":"new"},{"kty":"oct","k":"YQ"},%s,%s]}`, encrypting, signing)
	if keys, err := fetchFrom(t, respond(body)); len(keys) != 1 {
		t.Errorf("got %d keys (%v), want 1", len(keys), err)
	}
}
