//go:build unix

package pgserver

import (
	"context"
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// PgBouncer starts a pooler in front of the database of dsn until the test ends, and returns the
// DSN that leads through it. Settings are lines of its [pgbouncer] section.
func PgBouncer(t testing.TB, dsn string, settings ...string) string {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil { // Debian's directory is not on an ordinary user's PATH
		if program, err = exec.LookPath("/usr/sbin/pgbouncer"); err != nil {
			t.Skip("PgBouncer is not installed (apt-get install pgbouncer, or brew install pgbouncer)")
		}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal("starting PgBouncer: ", err)
		}
	}
	u, err := url.Parse(dsn)
	must(err)
	// Like PostgreSQL, it refuses to run as root, and needs a directory and a keeper.
	s, err := prepare(t.Context(), Options{})
	must(err)
	s.endWith(t)
	s.bin = filepath.Dir(program)
	s.port, err = freePort()
	must(err)
	password, _ := u.User.Password()
	must(s.writeFile("users", fmt.Sprintf("%q %q\n", u.User.Username(), password)))
	must(s.writeFile("pgbouncer.ini", fmt.Sprintf(pgbouncerConfig, u.Hostname(), u.Port(), s.port, s.logPath(), strings.Join(settings, "\n"))))
	cmd := s.command(context.Background(), "pgbouncer", "pgbouncer.ini")
	must(cmd.Start())
	s.cmd = cmd
	must(s.keeper.watch(cmd.Process.Pid))
	u.Host = fmt.Sprint("127.0.0.1:", s.port)
	must(until(t.Context(), "PgBouncer accepts connections", func(ctx context.Context) (bool, error) {
		conn, err := pgx.Connect(ctx, u.String())
		if err == nil {
			return true, conn.Close(ctx)
		}
		if !gone(cmd.Process.Pid) {
			err = nil
		}
		return false, err
	}))
	return u.String()
}

const pgbouncerConfig = `[databases]
* = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = md5
auth_file = users
logfile = %s
%s
`
