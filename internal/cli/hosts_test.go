//go:build unix

package cli

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/strandline/strandline/internal/harness/testport"
)

// requestForHost sends a request to a test's server, with the headers that a page of another site would have.
func requestForHost(t *testing.T, method, url, host string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	stopOnError(t, err)
	req.Host, req.Close = host, true
	req.Header.Set("Origin", "http://"+host)
	resp, err := http.DefaultClient.Do(req)
	stopOnError(t, err)
	text, err := io.ReadAll(resp.Body)
	stopOnError(t, err)
	stopOnError(t, resp.Body.Close())
	return resp.StatusCode, string(text)
}

func TestEveryListenerRefusesForeignHosts(t *testing.T) {
	dir := t.TempDir()
	store := "standard=file://" + filepath.Join(dir, "bucket")
	tier := []string{"--http", "127.0.0.1:0", "--pprof", "--store", store, "--catalog", "sqlite://" + filepath.Join(dir, "catalog.db")}
	for _, args := range [][]string{
		{"up", "--http", "127.0.0.1:0", "--dir", dir, "--shards", "1"},
		with([]string{"writer", "--dir", t.TempDir(), "--shards", "auto"}, tier...),
		with([]string{"reader", "--allow-remote"}, tier...),
		with([]string{"auditor"}, tier...),
		{"cache", "--listen", "127.0.0.1:0", "--cache-dir", t.TempDir(), "--cache-bytes", "64MiB", "--store", store},
		{"backup", "run", "--dir", dir, "--to", "file://" + t.TempDir(), "--every", "1h", "--metrics-listen", "127.0.0.1:0"},
	} {
		server := serve(t, with(args, "--allow-host", "proxy.example")...)
		for _, path := range []string{"/", "/metrics", "/readyz", "/v1/streams", "/v1/logs", profilesPath} {
			code, body := requestForHost(t, http.MethodGet, server.url+path, "other.example:8420")
			if code != http.StatusForbidden || !strings.Contains(body, "--allow-host") {
				t.Errorf("%s served %s for another host: %d %.200s", args[0], path, code, body)
			}
		}
		for _, host := range []string{"localhost:8420", "192.0.2.1", "proxy.example"} {
			if code, body := requestForHost(t, http.MethodGet, server.url+"/metrics", host); code != http.StatusOK {
				t.Errorf("%s refused %s: %d %s", args[0], host, code, body)
			}
		}
		server.end(t)
	}
}

func TestAdvertisedNameIsAcceptedOverHTTPAndGRPC(t *testing.T) {
	port := testport.Address(t)
	up := startUp(t, t.TempDir(), "--shards", "1", "--advertise", "http://writer.example:8420", "--otlp-grpc", port)
	for host, want := range map[string]grpccodes.Code{"writer.example:8420": grpccodes.OK, "other.example": grpccodes.PermissionDenied} {
		if code, _ := requestForHost(t, http.MethodGet, up.url+"/healthz", host); (code == http.StatusOK) != (want == grpccodes.OK) {
			t.Errorf("HTTP for %s: status %d", host, code)
		}
		conn, err := grpc.NewClient(port, grpc.WithAuthority(host), grpc.WithTransportCredentials(insecure.NewCredentials()))
		stopOnError(t, err)
		_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true))
		if status.Code(err) != want {
			t.Errorf("gRPC for %s: %v", host, err)
		}
		stopOnError(t, conn.Close())
	}
	up.end(t)
}

func TestServerWithTokensAcceptsAnyHost(t *testing.T) {
	up := startUp(t, t.TempDir(), "--shards", "1", "--token-file", newKeyring(t, "r read").file)
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/v1/streams": http.StatusUnauthorized} {
		if code, _ := requestForHost(t, http.MethodGet, up.url+path, "proxy.example"); code != want {
			t.Errorf("%s: status %d, want %d", path, code, want)
		}
	}
	up.end(t)
}
