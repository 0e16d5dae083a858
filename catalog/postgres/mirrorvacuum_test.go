package postgres

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

func TestOldSnapshotLimitsTheMirror(t *testing.T) {
	t.Parallel()
	const fit, limit = 16, 16 * (100 + pieceOverhead)
	ctx, s := t.Context(), pgserver.Start(t, pgserver.Options{Settings: map[string]string{"autovacuum": "off"}})
	admin := s.NewDatabase(t)
	d := openWith(t, Options{DSN: ordinaryRole(t, s, admin).String()})
	w := newMirrorWorld(t, d)
	w.open()
	var row int64
	fill := func() (pieces int, err error) {
		for d.vacuum.retryAt = (time.Time{}); pieces < 3*fit; pieces, row = pieces+1, row+1 {
			if err := w.CheckVacuum(ctx, limit); err != nil {
				return pieces, err
			}
			w.append(mirrortable.Stored, w.piece(chainOf(0), 2, row))
		}
		return pieces, nil
	}
	other := must(pgx.Connect(ctx, admin))
	for _, begin := range []string{"BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1", "BEGIN; SELECT txid_current()"} {
		must(other.Exec(ctx, begin))
		pieces, err := fill()
		w.is(err, mirrortable.ErrVacuumBlocked)
		if pieces < fit*3/4 || pieces > fit*5/4 || !strings.Contains(err.Error(), fmt.Sprint("pid ", other.PgConn().PID())) {
			t.Errorf("%s: stopped after %d pieces, want about %d: %v", begin, pieces, fit, err)
		}
		must(other.Exec(ctx, "COMMIT"))
		must(fill())
	}
	w.ok(other.Close(ctx))

	wantSame(t, "no standby", w.status().NoStandby, true)
	alterSystem(t, admin, "synchronous_standby_names", "standby")
	defer alterSystem(t, admin, "synchronous_standby_names", "") // or the cleanup waits for it
	d.pool.Reset()
	wantSame(t, "no standby", must(w.Status(standby.Unconfirmed(ctx))).NoStandby, false)
}

func TestVacuumDebtFollowsTheOldestSnapshot(t *testing.T) {
	t.Parallel()
	const wrap = 1 << 32
	var v vacuumDebt
	for i, c := range []struct{ next, appended, oldest, want int64 }{
		{wrap - 20, 100, wrap - 20, 0},
		{wrap - 10, 200, wrap - 15, 100},
		{wrap + 10, 300, wrap - 15, 200},
		{wrap + 20, 300, wrap - 15, 200},
		{wrap + 30, 300, 5, 100},
		{wrap + 40, 300, 35, 0},
	} {
		wantSame(t, fmt.Sprint("check ", i), v.advance(vacuumMark{c.next, c.appended}, c.oldest), c.want)
	}
	wantSame(t, "marks", len(v.marks), 0)
}
