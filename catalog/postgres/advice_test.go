package postgres

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func wantAdvice(t *testing.T, err error, names string) {
	t.Helper()
	if !errors.Is(err, catalog.ErrUnavailable) || !strings.Contains(err.Error(), names) || strings.Contains(err.Error(), "PostgreSQL is running") {
		t.Errorf("%v, want an unavailable catalog and %q", err, names)
	}
}

// connectOnce returns the error of Open without its retries.
func connectOnce(t *testing.T, dsn string) error {
	t.Helper()
	opt := withDefaults(Options{DSN: dsn})
	config, err := poolConfig(&opt)
	if err != nil {
		t.Fatal(err)
	}
	return mapError("open", new(serverInfo).read(t.Context(), config, true))
}

func TestOptionsThroughPgBouncer(t *testing.T) {
	direct := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: direct}, 3)
	pooled := pgserver.PgBouncer(t, direct)
	for _, options := range []string{"-csearch_path%3Dx", "-c%20search_path%3Dx,%5C%20y", "--search_path%3Dx"} {
		wantStreams(t, openWith(t, Options{DSN: pooled + "&options=" + options}), 3)
	}
	const mixed = "&options=-csearch_path%3Dx%20-cwork_mem%3D7MB"
	wantAdvice(t, connectOnce(t, pooled+mixed), "ignore_startup_parameters")
	var kept string
	if err := openWith(t, Options{DSN: direct + mixed}).pool.QueryRow(t.Context(), "SHOW work_mem").Scan(&kept); err != nil || kept != "7MB" {
		t.Errorf("work_mem is %q, %v", kept, err)
	}
}

func TestPoolModeChangedAfterOpen(t *testing.T) {
	direct := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: direct}, 3)
	pooled := pgserver.PgBouncer(t, direct, "admin_users = "+must(pgx.ParseConfig(direct)).User)
	d := openWith(t, Options{DSN: pooled})
	config := must(pgx.ParseConfig(pooled))
	config.Database = "pgbouncer"
	admin := must(pgx.ConnectConfig(t.Context(), config))
	if _, err := admin.PgConn().Exec(t.Context(), "SET pool_mode = 'transaction'").ReadAll(); err != nil {
		t.Fatal(err)
	}
	wantStreams(t, d, 3)
	// A new server connection lacks the prepared statements and search_path.
	if _, err := admin.PgConn().Exec(t.Context(), "RECONNECT").ReadAll(); err != nil {
		t.Fatal(err)
	}
	_, err := d.Streams(t.Context(), "", 0)
	wantAdvice(t, err, "pool_mode")
	_, err = d.RefsByKey(t.Context(), nil, 10)
	wantAdvice(t, err, "pool_mode")
	if err := admin.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestUntrustedServerCertificate(t *testing.T) {
	certificates := httptest.NewTLSServer(nil)
	certificates.Close()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var serving sync.WaitGroup
	serving.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			// The client's error is what counts: accept its SSLRequest and offer the certificate.
			_, _ = io.CopyN(io.Discard, c, 8)
			_, _ = c.Write([]byte("S"))
			_ = tls.Server(c, &tls.Config{Certificates: certificates.TLS.Certificates}).Handshake()
			_ = c.Close()
		}
	})
	for _, mode := range []string{"verify-full", "verify-ca"} {
		wantAdvice(t, connectOnce(t, "postgres://user@"+l.Addr().String()+"/db?sslmode="+mode), "sslrootcert")
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	serving.Wait()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
