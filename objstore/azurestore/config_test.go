package azurestore

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func clearEnvironment(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AZURE_") || strings.HasPrefix(name, "MSAL_") {
			t.Setenv(name, "")
		}
	}
}

func TestBadURLs(t *testing.T) {
	clearEnvironment(t)
	for raw, names := range map[string]string{
		"azblob://logs": "account=",
		"azblob://acme.blob.core.windows.net/logs":                 "CONTAINER",
		"azblob://logs/a/../b?account=acme":                        "prefix",
		"azblob://logs?account=acme&sv=1&sig=" + secret:            envSAS,
		"azblob://logs?account=acme&key=" + secret:                 "unknown option",
		"azblob://acme:" + secret + "@logs":                        envKey,
		"azblob://logs?account=acme&endpoint=https://h?" + secret:  "endpoint",
		"azblob://logs?account=other&resource=" + accountID:        "another account",
		"azblob://logs?account=acme&resource=acme":                 "resource ID",
		"azblob://logs?account=acme&resource=http://h" + accountID: "resource ID",
		"azblob://logs?account=acme&ca=/missing.pem":               "/missing.pem",
	} {
		if got := fmt.Sprint(checkURL(raw)); !strings.Contains(got, names) || strings.Contains(got, secret) {
			t.Errorf("%s: %s", raw, got)
		}
	}
}

func FuzzURL(f *testing.F) {
	f.Add("azblob://logs/a/b/?account=acme&endpoint=http://127.0.0.1:1/acme/&concurrency=4")
	f.Add("azblob://logs?account=acme&resource=" + accountID)
	f.Fuzz(func(t *testing.T, raw string) {
		cfg, err := parseURL(raw)
		if err != nil {
			return
		}
		again, err := parseURL(cfg.name())
		if err != nil || again.space != cfg.space || again.serviceURL() != cfg.serviceURL() {
			t.Errorf("the name %q is read as %+v, %v", cfg.name(), again, err)
		}
	})
}

func TestBadCredentials(t *testing.T) {
	for name, env := range map[string]map[string]string{
		"none":                 nil,
		"bad key":              {envKey: secret + "!"},
		"bad token":            {envSAS: secret},
		"both":                 {envKey: "a2V5", envSAS: "sig=" + secret},
		"another account's":    {envAccount: "other", envSAS: "sig=" + secret},
		"identity without TLS": {envTokenFile: "token"},
	} {
		t.Run(name, func(t *testing.T) {
			clearEnvironment(t)
			for variable, text := range env {
				t.Setenv(variable, text)
			}
			want(t, errOf(dial(t.Context(), "azblob://logs?account=acme&endpoint=http://127.0.0.1:1")), objstore.ErrDenied) // sends nothing
		})
	}
}

func TestMetadataNamesMustRoundTrip(t *testing.T) {
	for _, name := range []string{"", "a_b", "1a", "-a", "a.b"} {
		if _, err := encodeMeta(map[string]string{name: "v"}); err == nil {
			t.Errorf("accepted %q", name)
		}
	}
}

// withIdentity starts a token service that passes authorised requests to next. Each token is its scope.
func withIdentity(t *testing.T, next http.HandlerFunc) (url string, exchanges *atomic.Int64) {
	clearEnvironment(t)
	exchanges = new(atomic.Int64)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/openid-configuration"):
			fmt.Fprintf(w, `{"token_endpoint":"%[1]s/token","authorization_endpoint":"%[1]s/authorize","issuer":"%[1]s/v2.0"}`, "https://"+r.Host+"/tenant")
		case r.PostFormValue("client_assertion") == secret:
			exchanges.Add(1)
			fmt.Fprintf(w, `{"access_token":%q,"expires_in":3600,"token_type":"Bearer"}`, strings.Fields(r.PostFormValue("scope"))[0])
		case r.Header.Get("Authorization") == "Bearer "+scopeFor(r):
			next(w, r)
		default:
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprintf(w, `{"error":"invalid_client","error_description":%q}`, secret)
		}
	}))
	t.Cleanup(server.Close)
	ca, token := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "token")
	want(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600), nil)
	t.Setenv("AZURE_AUTHORITY_HOST", server.URL)
	t.Setenv("AZURE_TENANT_ID", "tenant")
	t.Setenv("AZURE_CLIENT_ID", "client")
	t.Setenv(envTokenFile, token)
	return "azblob://logs?account=acme&endpoint=" + server.URL + "&ca=" + ca + "&resource=" + server.URL + accountID, exchanges
}

func scopeFor(r *http.Request) string {
	if strings.HasPrefix(r.URL.Path, accountID) {
		return "https://" + r.Host + "/.default"
	}
	return "https://storage.azure.com/.default"
}

func TestWorkloadIdentity(t *testing.T) {
	url, exchanges := withIdentity(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, emptyListing) })
	token := os.Getenv(envTokenFile)

	want(t, errOf(Open(t.Context(), url)), objstore.ErrDenied)
	want(t, os.WriteFile(token, []byte("untrusted"), 0o600), nil)
	want(t, errOf(Open(t.Context(), url)), objstore.ErrDenied)
	want(t, os.WriteFile(token, []byte(secret), 0o600), nil)
	d := dialed(t, url)
	for range 3 {
		want(t, errOf(d.List(t.Context(), "", "", "", 1)), nil)
	}
	if n := exchanges.Load(); n != 1 {
		t.Errorf("%d token exchanges", n)
	}
}
