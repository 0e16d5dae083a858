package postgres

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestSearchPathIsIgnoredWithAWarning(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: dsn}, 3)
	wantStreams(t, openWith(t, Options{DSN: dsn, Schema: "order"}), 0) // a reserved word
	for query, warns := range map[string]bool{"": false, "&search_path=order": true, "&options=-csearch_path%3Dorder": true} {
		var log bytes.Buffer
		wantStreams(t, openWith(t, Options{DSN: dsn + query, Logger: slog.New(slog.NewTextHandler(&log, nil))}), 3)
		if strings.Contains(log.String(), "--catalog-schema") != warns {
			t.Errorf("%q logged %q", query, &log)
		}
	}
}

// asNewRole creates a role, runs setup with $role replaced by its name, and returns its DSN.
func asNewRole(t *testing.T, dsn, setup string) *url.URL {
	t.Helper()
	role := "r" + strings.ToLower(rand.Text())
	run(t, dsn, strings.ReplaceAll("CREATE ROLE $role LOGIN PASSWORD 'test'; GRANT USAGE ON SCHEMA strandline TO $role; "+setup, "$role", role))
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	u.User = url.UserPassword(role, "test")
	return u
}

func TestReadingNeedsOnlyReadAccess(t *testing.T) {
	primary := pgserver.Start(t, pgserver.Options{NoSync: true})
	dsn := primary.DSN()
	openWithStreams(t, Options{DSN: dsn}, 3)
	u := asNewRole(t, dsn, `GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO $role;
		ALTER ROLE $role SET default_transaction_read_only = on; ALTER ROLE $role SET synchronous_commit = off;
		REVOKE EXECUTE ON FUNCTION pg_postmaster_start_time FROM PUBLIC`)
	standby, err := url.Parse(primary.Standby(t, false).DSN())
	if err != nil {
		t.Fatal(err)
	}
	first, second := u.Host, standby.Host
	for _, u.Host = range []string{first, second, second + "," + first} {
		d := openWith(t, Options{DSN: u.String(), ReadOnly: true})
		wantStreams(t, d, 3)
		if onStandby, err := d.IsStandby(t.Context()); err != nil || onStandby != (u.Host == second) {
			t.Errorf("%s: on the standby: %t, %v", u.Host, onStandby, err)
		}
	}
}

func TestRowSecurityCannotHideRefs(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: dsn}, 3)
	u := asNewRole(t, dsn, "GRANT ALL ON ALL TABLES IN SCHEMA strandline TO $role; ALTER TABLE strandline.ref ENABLE ROW LEVEL SECURITY")
	if refs, err := openWith(t, Options{DSN: u.String()}).RefsByKey(t.Context(), nil, 10); codeOf(err) != codeNoRight {
		t.Errorf("%d refs, %v", len(refs), err)
	}
}

// commitDropper breaks the connection once, when the response to a COMMIT arrives.
type commitDropper struct {
	net.Conn
	armed *atomic.Bool
}

func (c commitDropper) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("COMMIT\x00")) && c.armed.CompareAndSwap(true, false) {
		return 0, errors.Join(io.ErrUnexpectedEOF, c.Close())
	}
	return n, err
}

func TestLostCommitResponseIsNotRetried(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	for i, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		d := openWith(t, Options{DSN: dsn + "&default_query_exec_mode=" + mode})
		var armed atomic.Bool
		config := d.pool.Config()
		config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			return &timedConn{Conn: commitDropper{c, &armed}, dialer: d.dialer}, err
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		d.pool.Close()
		d.pool = pool
		armed.Store(true)
		if err := d.Audit(t.Context(), "test", mode, fmt.Sprint(i)); !errors.Is(err, catalog.ErrAmbiguous) {
			t.Errorf("%s: %v, want an unknown outcome", mode, err)
		}
		if rows, err := d.AuditRows(t.Context(), 0, 100); err != nil || len(rows) != i+1 {
			t.Fatalf("%s: %d rows after %d calls, %v", mode, len(rows), i+1, err)
		}
	}
}
