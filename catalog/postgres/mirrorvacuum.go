package postgres

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

const (
	// pieceOverhead is about what a piece takes in the table and its index, apart from its arrays.
	pieceOverhead = 256
	// vacuumChecks is how often the oldest snapshot is read while one limit's worth is appended.
	vacuumChecks = 8
	// vacuumRetry spaces the checks after one that failed or found the limit exceeded.
	vacuumRetry = time.Second
)

// oldestSnapshot finds the oldest transaction ID that vacuum must respect in this database, and who
// holds it. Every role can read these columns. A session without a database is a standby's feedback.
const oldestSnapshot = `SELECT xid::text::int8, holder FROM (
	SELECT unnest(ARRAY[backend_xid, backend_xmin]), 'the session with pid ' || pid || ' in pg_stat_activity' FROM pg_stat_activity
	WHERE coalesce(datname = current_database(), true) AND pid <> pg_backend_pid() AND pid <> ALL (ARRAY(SELECT pid FROM pg_stat_progress_vacuum))
	UNION ALL SELECT xmin, 'the replication slot ' || slot_name FROM pg_replication_slots
	UNION ALL SELECT transaction, 'the prepared transaction ' || quote_literal(gid) FROM pg_prepared_xacts WHERE database = current_database()
) h(xid, holder) WHERE xid IS NOT NULL ORDER BY age(xid) DESC LIMIT 1`

// vacuumDebt counts the bytes that this process has appended since the database's oldest snapshot.
// Vacuum keeps them even after they are deleted. The table's size cannot tell, because it never shrinks.
type vacuumDebt struct {
	appended atomic.Int64

	mu      sync.Mutex   // held during a check
	marks   []vacuumMark // those after the oldest snapshot, in order
	free    int64        // of appended, the bytes before the oldest snapshot
	checked int64        // appended at the last check
	retryAt time.Time
	blocked error
}

// vacuumMark says that so many bytes were appended before a transaction ID.
type vacuumMark struct{ xid, appended int64 }

func (v *vacuumDebt) add(pieces []mirrortable.Piece) {
	for i := range pieces {
		v.appended.Add(int64(pieceOverhead + len(pieces[i].Data) + 8*len(pieces[i].Streams)))
	}
}

// advance records a check, and returns the bytes after the oldest snapshot.
func (v *vacuumDebt) advance(now vacuumMark, oldest int64) int64 {
	marks := append(slices.Clip(v.marks), now)
	if now.appended > v.checked {
		v.marks, v.checked = marks, now.appended
	}
	for i, mark := range slices.Backward(marks) {
		if int32(oldest-mark.xid) >= 0 { // transaction IDs wrap at 32 bits
			v.marks, v.free = v.marks[min(i+1, len(v.marks)):], mark.appended
			break
		}
	}
	return now.appended - v.free
}

func (m mirrorStore) CheckVacuum(ctx context.Context, limit int64) error {
	v := &m.d.vacuum
	v.mu.Lock()
	defer v.mu.Unlock()
	now := vacuumMark{appended: v.appended.Load()}
	if v.blocked == nil && now.appended-v.checked <= limit/vacuumChecks || time.Now().Before(v.retryAt) {
		return v.blocked
	}
	ctx, cancel := context.WithTimeout(ctx, m.d.dialer.extend(appendTimeout, connectionTrips))
	defer cancel()
	var oldest int64
	var holder string
	err := m.d.read(ctx, "CheckVacuum", func(t *tx) error {
		t.unconfirmed = true
		t.askOne("SELECT next, next FROM txid_snapshot_xmax(txid_current_snapshot()) next", nil, nil, &now.xid, &oldest)
		t.askOne(oldestSnapshot, nil, nil, &oldest, &holder)
		return nil
	})
	switch {
	case err != nil && v.blocked == nil:
	case err != nil:
		err = v.blocked
	case v.advance(now, oldest) > limit:
		err = fmt.Errorf("%w: %s holds a snapshot that keeps more than --mirror-max (%d bytes) of this writer's rows; end that transaction, or raise --mirror-max",
			mirrortable.ErrVacuumBlocked, holder, limit)
		v.blocked = err
	default:
		v.blocked = nil
		m.d.reclaimEvery(max(limit/2, minReclaimBytes), now.appended)
		return nil
	}
	v.retryAt = time.Now().Add(vacuumRetry)
	return err
}
