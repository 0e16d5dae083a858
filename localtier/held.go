package localtier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/localtier/wal"
)

// Quarantined rows that are presumed unacknowledged, without proof, are held: salvage can recover them,
// nothing reports them, and their writer deletes them after stranded.HoldFor.

// reviewEvery is how often a writer checks its held rows. It is well within the deadline of a purge.
const reviewEvery = 5 * time.Minute

// verdictHold is the part of a verdict that makes its rows expire. Release 0.5.0 ignores it, and keeps them.
type verdictHold struct {
	Until time.Time `json:"until"`
	// Server is the database's from before the rows were written.
	Server lostcommits.Server `json:"server"`
}

// isHeld reports whether v, which may be nil, has rows that need no operator. Those that their writer
// has failed to delete in time do.
func (v *verdict) isHeld(now time.Time) bool {
	return v != nil && v.Hold != nil && now.Before(v.Hold.Until.Add(reviewEvery+provisionalFor))
}

// beginHold records that a verdict's rows are held.
func (j *quarantineJudge) beginHold(ctx context.Context, q Quarantine, v *verdict, since lostcommits.Server) error {
	stored, err := j.Catalog.UpdateState(ctx, stranded.NoteHeld())
	if err != nil {
		return fmt.Errorf("record that rows are held: %w", err)
	}
	v.Hold = &verdictHold{Until: later(v.Since, stored[0].Updated).Add(stranded.HoldFor).UTC(), Server: since}
	detail := fmt.Sprintf("the directory of writer %s was superseded; keeping %s until %s in %s, in case the database lost commits unnoticed; no action is needed",
		q.Writer, printable.Count(v.rows(), "probably unacknowledged row"), v.Hold.Until.Format(time.RFC3339), q.Dir)
	if err := j.Catalog.Audit(ctx, "quarantine", j.Chain.String(), detail); err != nil {
		return fmt.Errorf("record that rows are held: %w", err)
	}
	j.Logger.Info("keeping rows that were probably not acknowledged for a week; no action is needed", "rows", v.rows(), "dir", q.Dir)
	return nil
}

// reviewHeld reviews every held directory of a writer. It makes no query if there is none.
func reviewHeld(ctx context.Context, o Options) {
	entries, _ := aside(o.fs(), o.Dir) // Ready reports a quarantine that cannot be listed
	for _, q := range entries {
		v, _ := readVerdict(o.fs(), q.Dir) // judgeAside reports a corrupt verdict
		if v == nil || v.Hold == nil {
			continue
		}
		o.Topology.Epoch = q.Chain.Epoch
		err := newShard(o, absorb.Bucket{}, q.Chain.Shard, newLimits(o)).quarantine.review(ctx, q)
		operatorActive := errors.Is(err, wal.ErrLocked) || errors.Is(err, fs.ErrNotExist)
		if err != nil && !operatorActive && ctx.Err() == nil {
			o.Logger.Warn("cannot check whether held rows are due for deletion; retrying", "dir", q.Dir, "error", err)
		}
	}
}

// review ends the hold if a loss has been found, deletes the directory if the hold has expired, and
// otherwise erases the rows that have been deleted.
func (j *quarantineJudge) review(ctx context.Context, q Quarantine) error {
	lock, err := lockAside(j.FS, q.Dir)
	if err != nil {
		return err
	}
	expired, err := j.reviewLocked(ctx, q)
	if err = errors.Join(err, lock.Close()); err != nil || !expired {
		return err
	}
	return removeAside(ctx, j.FS, q)
}

func (j *quarantineJudge) reviewLocked(ctx context.Context, q Quarantine) (expired bool, _ error) {
	v, err := readVerdict(j.FS, q.Dir)
	if err != nil || v == nil || v.Hold == nil {
		return false, err
	}
	if err := j.Witness.Recheck(ctx); err != nil {
		return false, err
	}
	rule, err := lostcommits.Read(ctx, j.Catalog)
	if err != nil {
		return false, err
	}
	salvaged, err := salvage.IsDone(j.FS, q.Dir, v.ID)
	if err != nil {
		return false, err
	}
	row, err := j.Catalog.Chain(ctx, j.Chain)
	if err != nil {
		return false, err
	}
	mayBeAcknowledged := rule.LossFoundSince(v.Hold.Server) || row.Rebuilt() // a rebuild drops the evidence
	if mayBeAcknowledged && !salvaged {
		return false, j.keepForSalvage(ctx, q, v)
	}
	now, err := j.Catalog.Now(ctx)
	if err != nil {
		return false, err
	}
	// Both clocks must agree, so that a jump of one deletes nothing.
	if now.Before(v.Hold.Until) || j.Now().Before(v.Hold.Until) {
		return false, j.eraseDeleted(ctx, q, v)
	}
	j.Logger.Info("deleting rows that were held for a week; no action is needed", "rows", v.rows(), "dir", q.Dir)
	detail := fmt.Sprintf("the directory of writer %s was deleted after a week, with %s", q.Writer, printable.Count(v.rows(), "held row"))
	return true, j.Catalog.Audit(ctx, "quarantine", j.Chain.String(), detail)
}

// keepForSalvage turns held rows into ordinary quarantined ones, which are reported and never expire.
func (j *quarantineJudge) keepForSalvage(ctx context.Context, q Quarantine, v *verdict) error {
	if err := j.auditAside(ctx, q, v); err != nil {
		return err
	}
	v.Hold = nil
	return v.write(j.FS, q.Dir)
}
