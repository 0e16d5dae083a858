package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
)

const (
	askDatabaseOID = "SELECT oid::int8 FROM pg_database WHERE datname = current_database()"
	// askTableFile changes when a restore drops or truncates the tables.
	askTableFile = "SELECT coalesce(pg_relation_filenode(to_regclass('settings'))::int8, -1)"
	// watchTablesFor outlasts every time limit that a slow period has extended.
	watchTablesFor = time.Minute
)

// incarnation is one database in one run of a server.
type incarnation struct {
	session   catalog.Session
	database  int64
	tableFile int64 // 0 at a login
}

// incarnations counts those that connections have reached. A return to an earlier one does not count,
// because a reader's connections can be spread over several standbys.
type incarnations struct {
	mu    sync.Mutex // guards seen, and changes of count
	seen  map[incarnation]bool
	count atomic.Int64

	slowAt atomic.Pointer[time.Time]
}

func (n *incarnations) countOnConnect(config *pgxpool.Config) {
	n.seen = map[incarnation]bool{}
	prepare := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if err := prepare(ctx, c); err != nil {
			return err
		}
		n.note(c, 0)
		return nil
	}
}

func (n *incarnations) note(c *pgx.Conn, tableFile int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	server := serverOf(c)
	n.seen[incarnation{server.session, server.database, tableFile}] = true
	n.count.Store(int64(len(n.seen)))
}

// watchesTables reports whether reads must look for a restore into the running database. Callers
// normally notice one by its pause, which a slow database hides.
func (n *incarnations) watchesTables(slow bool) bool {
	if slow {
		n.slowAt.Store(new(time.Now()))
	}
	slowAt := n.slowAt.Load()
	return slowAt != nil && time.Since(*slowAt) < watchTablesFor
}

// checkTables adds no round trip. Its first result counts as an incarnation too.
func (n *incarnations) checkTables(c *pgx.Conn, b *pgx.Batch) {
	b.Queue(askTableFile).QueryRow(func(row pgx.Row) error {
		var file int64
		if err := row.Scan(&file); err != nil {
			return err
		}
		n.note(c, file)
		return nil
	})
}

// Incarnations rises before the first query on a server that has restarted or taken over, or on a
// database that was created again. Retries hide those events from callers. It makes no request.
// While the database is slow, it also rises before a read of restored tables returns.
func (d *DB) Incarnations() int64 { return d.reached.count.Load() }
