package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// The driver prepares a statement on its first use on each connection, which costs a round trip. A slow
// server spreads the work over the whole pool, so most calls would pay that for minutes.
const (
	// maxKnownStatements is half of the driver's cache.
	maxKnownStatements = 256
	// prepareAfter is how many new statements are worth a round trip.
	prepareAfter = 8
	// preparePause follows a preparation that took longer than its round trip explains. The server is
	// then overloaded rather than distant, and must not get extra work.
	preparePause = 5 * time.Minute
	// preparedKey is where a connection's custom data holds how many statements were known when it prepared them.
	preparedKey = "strandline.prepared"
)

// knownStatements are those that the process has run. A nil one records nothing.
type knownStatements struct {
	texts        sync.Map // a set of strings
	added        atomic.Int64
	overloadedAt atomic.Pointer[time.Time]
}

func (k *knownStatements) add(b *pgx.Batch) {
	if k == nil || k.added.Load() >= maxKnownStatements {
		return
	}
	for _, q := range b.QueuedQueries {
		if _, known := k.texts.Load(q.SQL); known {
			continue
		}
		if _, raced := k.texts.LoadOrStore(q.SQL, nil); !raced {
			k.added.Add(1)
		}
	}
}

// prepareOn prepares them on an idle connection in at most one round trip. It fails only if the connection does.
func (k *knownStatements) prepareOn(ctx context.Context, c *pgx.Conn, roundTrip time.Duration) error {
	data, known := c.PgConn().CustomData(), k.added.Load()
	prepared, _ := data[preparedKey].(int64)
	if prepared > known { // the statements were forgotten since
		prepared = 0
	}
	if known-prepared < prepareAfter || recent(k.overloadedAt.Load(), preparePause) {
		return nil
	}
	data[preparedKey] = known
	if c.Config().DefaultQueryExecMode != pgx.QueryExecModeCacheStatement {
		return nil
	}
	// The driver has no call for this. But it prepares a whole batch first, and then sends none of it,
	// because the first statement lacks its argument. The server would refuse that statement too.
	var b pgx.Batch
	b.Queue("SELECT $1::int8")
	for text := range k.texts.Range {
		b.Queue(text.(string))
	}
	began := time.Now()
	err := c.SendBatch(ctx, &b).Close()
	if time.Since(began) > statementTrips*roundTrip {
		k.overloadedAt.Store(&began)
	}
	if c.IsClosed() {
		return err
	}
	if codeOf(err) != "" { // a table was dropped or is locked, which must not delay the other connections
		k.texts.Clear()
		k.added.Store(0)
	}
	return nil
}
