package postgres

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// ordinaryRole returns a DSN for a new role that owns the database of admin and has no other right.
func ordinaryRole(t *testing.T, s *pgserver.Server, admin string) *url.URL {
	t.Helper()
	u := must(url.Parse(admin))
	role := u.Path[1:]
	run(t, admin, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'; ALTER DATABASE %[1]s OWNER TO %[1]s", role, s.Password()))
	u.User = url.UserPassword(role, s.Password())
	return u
}

func TestFullServerCostsNoConnection(t *testing.T) {
	t.Parallel()
	for _, lifetime := range []string{"1h", "1ns"} {
		t.Run(lifetime, func(t *testing.T) {
			s := pgserver.Shared(t)
			admin := s.NewDatabase(t)
			u := ordinaryRole(t, s, admin)
			set(u, "pool_max_conn_lifetime", lifetime)
			d := openWith(t, Options{DSN: u.String(), MaxConns: 3})
			w := newMirrorWorld(t, d)
			w.open()
			backend := func() (pid int, err error) {
				err = d.read(t.Context(), "test", func(t *tx) error {
					_, err := t.one("SELECT pg_backend_pid() FROM pg_sleep(0.01)", nil, &pid)
					return err
				})
				return pid, err
			}
			first, last := must(backend()), must(backend())
			wantSame(t, "renewed while there is room", first != last, lifetime == "1ns")

			// From here on, a connection that is closed cannot be replaced.
			run(t, admin, "ALTER ROLE "+u.User.Username()+" CONNECTION LIMIT 0")
			var g errgroup.Group
			pids := make([]int, 12)
			for i := range pids {
				g.Go(func() (err error) { pids[i], err = backend(); return err })
			}
			w.ok(g.Wait())
			wantSame(t, "connections", slices.Compact(pids), []int{last})
			w.append(mirrortable.Stored, w.piece(chainOf(0), 2, 0))

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			w.is(d.read(ctx, "test", func(t *tx) error {
				t.ask("SELECT", func(column.Scan) error { cancel(); return nil })
				t.exec("SELECT repeat('x', 20000)") // makes the server send what it has
				t.exec("SELECT pg_sleep(0.02)")
				return t.flush()
			}), context.Canceled)
			wantSame(t, "connection after a cancelled call", must(backend()), last)
		})
	}
}
