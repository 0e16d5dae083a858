package postgres

import (
	"cmp"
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
	// blockedVacuumPause spaces the vacuums that show whether a hidden snapshot has ended.
	blockedVacuumPause = 10 * time.Second
)

// oldestSnapshot finds the oldest transaction ID that vacuum must respect in this database, who holds
// it, and the remedy. Every role can read these columns. A session without a database is a standby's feedback.
const oldestSnapshot = `SELECT xid::text::int8, holder, remedy FROM (
	SELECT unnest(ARRAY[backend_xid, backend_xmin]), 'the session with pid ' || pid || ' in pg_stat_activity',
		CASE WHEN datname IS NULL THEN 'end the long query on the standby that it serves' ELSE 'end that transaction' END FROM pg_stat_activity
	WHERE coalesce(datname = current_database(), true) AND pid <> pg_backend_pid() AND pid <> ALL (ARRAY(SELECT pid FROM pg_stat_progress_vacuum))
	UNION ALL SELECT xmin, 'the replication slot ' || slot_name,
		CASE WHEN active THEN 'end the long query on its standby' ELSE 'start its standby again or drop the slot' END FROM pg_replication_slots
	UNION ALL SELECT transaction, 'the prepared transaction ' || quote_literal(gid), 'commit it or roll it back' FROM pg_prepared_xacts WHERE database = current_database()
) h(xid, holder, remedy) WHERE xid IS NOT NULL ORDER BY age(xid) DESC LIMIT 1`

// vacuumDebt counts the bytes that this process has appended since the database's oldest snapshot.
// Vacuum keeps them even after they are deleted. The table's size cannot tell, because it never shrinks.
type vacuumDebt struct {
	appended atomic.Int64

	mu      sync.Mutex   // held during a check
	marks   []vacuumMark // those after the oldest snapshot, in order
	free    int64        // of appended, the bytes before the oldest snapshot
	checked int64        // appended at the last check
	growth  mirrorGrowth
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

// vacuumState is what one check reads.
type vacuumState struct {
	now            vacuumMark
	oldest         int64
	holder, remedy string
	usage          mirrorUsage
}

func (m mirrorStore) CheckVacuum(ctx context.Context, limit int64) error {
	v := &m.d.vacuum
	v.mu.Lock()
	defer v.mu.Unlock()
	appended := v.appended.Load()
	due := v.blocked != nil || appended-v.checked > limit/vacuumChecks
	if !due || time.Now().Before(v.retryAt) {
		return v.blocked
	}
	state, err := m.readVacuumState(ctx, appended)
	if err != nil {
		v.retryAt = time.Now().Add(vacuumRetry)
		return cmp.Or(v.blocked, err)
	}
	if v.blocked = m.judgeVacuum(state, limit); v.blocked != nil {
		v.retryAt = time.Now().Add(vacuumRetry)
	}
	return v.blocked
}

func (m mirrorStore) readVacuumState(ctx context.Context, appended int64) (vacuumState, error) {
	ctx, cancel := context.WithTimeout(ctx, m.d.dialer.extend(appendTimeout, connectionTrips))
	defer cancel()
	s := vacuumState{now: vacuumMark{appended: appended}}
	err := m.d.read(ctx, "CheckVacuum", func(t *tx) error {
		t.unconfirmed = true
		t.askOne("SELECT next, next FROM txid_snapshot_xmax(txid_current_snapshot()) next", nil, nil, &s.now.xid, &s.oldest)
		t.askOne(oldestSnapshot, nil, nil, &s.oldest, &s.holder, &s.remedy)
		t.askOne(mirrorUsageQuery, nil, nil, &s.usage.sizeBytes, &s.usage.deleted, &s.usage.dead, &s.usage.vacuums)
		return nil
	})
	return s, err
}

// judgeVacuum returns why mirroring must pause, if it must, and starts a vacuum when one is useful.
func (m mirrorStore) judgeVacuum(s vacuumState, limit int64) error {
	v := &m.d.vacuum
	held := v.advance(s.now, s.oldest)
	// A short transaction spans one check. A visible snapshot that spans more explains the growth,
	// and each writer then has a limit of its own.
	if held > 2*limit/vacuumChecks {
		v.growth.resetBase(s.usage)
	}
	if held > limit {
		return fmt.Errorf("%w: %s holds a snapshot that keeps more than --mirror-max (%d bytes) of this writer's rows; %s, or raise --mirror-max",
			mirrortable.ErrVacuumBlocked, s.holder, limit, s.remedy)
	}
	if !v.growth.exceeds(s.usage, limit) {
		m.d.reclaimEvery(max(limit/2, minReclaimBytes), s.now.appended)
		return nil
	}
	if time.Since(m.d.reclaim.began) >= blockedVacuumPause {
		m.d.reclaimEvery(0, s.now.appended)
	}
	return fmt.Errorf("%w: the table has grown by more than --mirror-max (%d bytes) and still has its deleted rows; "+
		"end any long query on the primary or a read replica, and check that autovacuum runs", mirrortable.ErrVacuumBlocked, limit)
}
