package gcsstore

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/oauth2"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// authority is a TLS server with a token service and a bucket. Every secret contains "SECRET".
type authority struct {
	cfg             Config
	issued, revoked atomic.Int64 // the numbers of the latest such tokens
	status          atomic.Int64 // of the token service, if it fails
}

func newAuthority(t *testing.T) *authority {
	a, bucket := &authority{}, gcstest.New()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		bearer := r.Header.Get("Authorization")
		n, _ := strconv.ParseInt(strings.TrimPrefix(bearer, "Bearer SECRET-"), 10, 64)
		switch {
		case r.URL.Path == "/token" && a.status.Load() != 0:
			http.Error(w, "SECRET", int(a.status.Load()))
		case r.URL.Path == "/token":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token":"SECRET-%d","token_type":"Bearer","expires_in":3600}`, a.issued.Add(1))
		case n <= a.revoked.Load():
			gcstest.Refuse(w, 401, "authError", "Invalid: "+bearer)
		default:
			bucket.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	a.cfg = Config{Endpoint: server.URL, CAFile: tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))}
	return a
}

func tempFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func wantAccess(t *testing.T, d *Driver, kind error) {
	t.Helper()
	_, err := put(t.Context(), d, objstore.PutOptions{})
	if !errors.Is(err, kind) || strings.Contains(fmt.Sprint(err), "SECRET") {
		t.Errorf("got %v, want %v without secrets", err, kind)
	}
}

func TestDefaultCredentials(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	must(t, err)
	private := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	for kind, fields := range map[string]string{
		"service_account":  fmt.Sprintf(`"client_email":"a@example.com","private_key":%q`, private),
		"authorized_user":  `"client_id":"a","client_secret":"SECRET","refresh_token":"SECRET"`,
		"external_account": fmt.Sprintf(`"audience":"a","subject_token_type":"jwt","credential_source":{"file":%q}`, tempFile(t, "SECRET")),
	} {
		t.Run(kind, func(t *testing.T) {
			a := newAuthority(t)
			t.Setenv(credentialsVariable, tempFile(t, fmt.Sprintf(`{"type":%q,%s,"token_uri":%[3]q,"token_url":%[3]q}`, kind, fields, a.cfg.Endpoint+"/token")))
			d := dial(t, a.cfg)
			a.status.Store(503)
			wantAccess(t, d, objstore.ErrUnavailable)
			a.status.Store(400)
			wantAccess(t, d, objstore.ErrDenied)
			a.status.Store(0)
			must(t, errors.Join(doctor.AtOnce(4, func(int) error { return d.checkBucket(t.Context(), call{}) })...))
			if n := a.issued.Load(); n != 1 {
				t.Fatalf("%d tokens were fetched", n)
			}
			a.revoked.Store(2)
			wantAccess(t, d, objstore.ErrUnavailable) // the first token has worked before
			wantAccess(t, d, objstore.ErrDenied)      // the second never has
			wantAccess(t, d, nil)
		})
	}
}

func TestInvalidCredentialsFile(t *testing.T) {
	a := newAuthority(t)
	for _, value := range []string{`{"private_key":"SECRET"}`, tempFile(t, `{"type":"SECRET"}`), tempFile(t, "SECRET")} {
		t.Setenv(credentialsVariable, value)
		wantAccess(t, dial(t, a.cfg), objstore.ErrDenied)
	}
}

type fixedCredentials objstore.Credentials

func (c fixedCredentials) Retrieve(context.Context) (objstore.Credentials, error) {
	return objstore.Credentials(c), nil
}

func TestSuppliedCredentials(t *testing.T) {
	cfg := newAuthority(t).cfg
	cfg.Credentials = fixedCredentials{AccessKey: "for", SecretKey: "S3", SessionToken: "SECRET-1"}
	wantAccess(t, dial(t, cfg), objstore.ErrDenied)
	cfg.Credentials = fixedCredentials{SessionToken: "SECRET-1"}
	wantAccess(t, dial(t, cfg), nil)
	cfg.Endpoint = serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("a token was sent without TLS")
		}
		gcstest.New().ServeHTTP(w, r)
	})
	wantAccess(t, dial(t, cfg), nil)
}

func TestTokenIsReplacedBeforeItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches atomic.Int64
		cache := newTokenCache(func(context.Context) (*oauth2.Token, *s3wire.SourceError) {
			n := fetches.Add(1)
			if n == 2 {
				return nil, s3wire.Refused("a test", 503, "")
			}
			return &oauth2.Token{AccessToken: fmt.Sprint(n), Expiry: time.Now().Add(time.Hour)}, nil
		})
		var used string
		for _, pause := range []time.Duration{0, 58 * time.Minute, 0, refreshPause, 0, 2 * time.Hour} {
			time.Sleep(pause)
			token, err := cache.get(t.Context(), call{})
			must(t, err)
			used += token.value
			synctest.Wait()
		}
		if used != "111134" {
			t.Errorf("used the tokens %s", used)
		}
	})
}
