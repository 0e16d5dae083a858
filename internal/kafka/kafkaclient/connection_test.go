package kafkaclient

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connectionOf does not connect.
func connectionOf(text string) (Connection, error) {
	return parseClientFile([]byte("bootstrap.servers=a.invalid:1\n"+text), nil)
}

// wantError requires an error with these parts, and without a secret or a terminal escape.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	got := fmt.Sprint(err)
	missing := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) })
	if err == nil || missing || strings.Contains(got, "SECRET") || strings.Contains(got, "\x1b") {
		t.Errorf("got %q, want an error with %q and no secret", got, parts)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestConnectSaysWhatToCheck(t *testing.T) {
	plaintext := httptest.NewServer(http.NotFoundHandler())
	defer plaintext.Close()
	port := mutualTLS(t)
	for _, k := range []struct{ server, text, want string }{
		{"localhost" + port, pemIdentity, "ssl.truststore.location"},
		{"localhost" + port, pemTrust, "ssl.keystore.location"},
		{"127.0.0.1" + port, pemTrust + pemIdentity, "ssl.endpoint.identification.algorithm"},
		{"127.0.0.1" + portOf(plaintext), "", "uses TLS"},
	} {
		path := writeFile(t, withTLS+"bootstrap.servers="+k.server+k.text)
		conn, err := Load(path)
		must(t, err)
		conn.TLS.Time = fixtureTime
		conn.TLS.RootCAs = cmp.Or(conn.TLS.RootCAs, x509.NewCertPool())
		c, err := NewCluster("the source", conn, time.Minute)
		must(t, err)
		_, err = c.Connect(t.Context())
		c.Client.Close()
		wantError(t, err, path, k.want)
	}
}
