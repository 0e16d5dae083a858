package postgres

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
)

const askDatabaseOID = "SELECT oid::int8 FROM pg_database WHERE datname = current_database()"

// incarnation is one database in one run of a server.
type incarnation struct {
	session  catalog.Session
	database int64
}

// incarnations counts those that connections have reached. A return to an earlier one does not count,
// because a reader's connections can be spread over several standbys.
type incarnations struct {
	mu    sync.Mutex // guards seen, and changes of count
	seen  map[incarnation]bool
	count atomic.Int64
}

func (n *incarnations) countOnConnect(config *pgxpool.Config) {
	n.seen = map[incarnation]bool{}
	prepare := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if err := prepare(ctx, c); err != nil {
			return err
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		server := serverOf(c)
		n.seen[incarnation{server.session, server.database}] = true
		n.count.Store(int64(len(n.seen)))
		return nil
	}
}

// Incarnations rises before the first query on a server that has restarted or taken over, or on a
// database that was created again. Retries hide those events from callers. It makes no request.
func (d *DB) Incarnations() int64 { return d.reached.count.Load() }
