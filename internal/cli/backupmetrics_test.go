package cli

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/tlstest"
)

func TestBackupMetricsWithTokensAndTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cli(t, "", "topology", "set", "--shards", "1", "--dir", dir).want(t, exitOK)
	keys := newKeyring(t, "viewer view", "producer append")
	run := []string{"backup", "run", "--dir", dir, "--to", "file://" + t.TempDir(), "--every", "1h", "--token-file", keys.file}
	cli(t, "", with(run, "--metrics-listen", "0.0.0.0:0")...).want(t, exitUsage, "--tls-cert")

	authority := tlstest.NewAuthority(t, "backups")
	cert, key := authority.Issue(t, t.TempDir(), "backup", time.Hour)
	service := serve(t, with(run, "--metrics-listen", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", key)...)
	pem, err := os.ReadFile(authority.File)
	stopOnError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer client.CloseIdleConnections()
	for _, c := range []struct {
		path, holder string
		want         int
	}{
		{"/healthz", "", http.StatusOK},
		{"/metrics", "", http.StatusUnauthorized},
		{"/metrics", "producer", http.StatusForbidden},
		{"/metrics", "viewer", http.StatusOK},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, service.url+c.path, nil)
		stopOnError(t, err)
		if c.holder != "" {
			request.Header.Set("Authorization", "Bearer "+keys.tokens[c.holder])
		}
		response, err := client.Do(request)
		stopOnError(t, err)
		stopOnError(t, response.Body.Close())
		if response.StatusCode != c.want || response.TLS == nil {
			t.Errorf("GET %s as %q: %s, want %d over TLS", request.URL, c.holder, response.Status, c.want)
		}
	}
}
