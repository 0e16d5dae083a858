package localtier

import (
	"time"

	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
)

// countQuarantined updates the heartbeat's count of rows that await salvage, and warns when it
// grows. It polls, because salvage runs in another process.
func (a *assigner) countQuarantined() {
	if time.Since(a.countedAt) < asideEvery {
		return
	}
	a.countedAt = time.Now()
	o := &a.w.opts
	rows, err := awaitingSalvage(o.fs(), o.Dir, o.Now())
	if err != nil {
		return // Ready reports a quarantine that cannot be listed
	}
	if rows > a.self.Quarantined {
		o.Logger.Warn("quarantined rows are missing from the log; run strandline salvage --all with this writer's --dir to append them, unless clients have resent them as new appends", "rows", rows, "dir", o.Dir)
	}
	a.self.Quarantined = rows
}

// awaitingSalvage counts the rows that are known to be missing from the log, or whose verdict is
// overdue. It reads no segments.
func awaitingSalvage(fsys wal.FS, dir string, now time.Time) (rows uint64, _ error) {
	entries, err := aside(fsys, dir)
	for _, q := range entries {
		v, err := readVerdict(fsys, q.Dir)
		if err != nil {
			continue // judgeAside reports a corrupt verdict
		}
		if v == nil {
			if pending := readPending(fsys, q.Dir); !pendingInGrace(pending, now) {
				rows += pending.Rows
			}
			continue
		}
		if done, _ := salvage.IsDone(fsys, q.Dir, v.ID); done {
			continue
		}
		if !v.isHeld(now) {
			rows += v.rows()
		}
	}
	return rows, err
}
