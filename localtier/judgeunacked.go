package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/ackrecord"
	"github.com/strandline/strandline/localtier/internal/marks"
	"github.com/strandline/strandline/localtier/internal/mirroring"
)

// unacknowledged says that no client appears to have got an acknowledgement for the rows that the log lacks.
type unacknowledged struct {
	// proven rows are deleted at once. The others are held.
	proven bool
	since  lostcommits.Server
}

// findUnacknowledged returns nil if the rows may have been acknowledged. Apart from onlyImported, it is
// the only rule by which a writer deletes rows that the log lacks.
//
// A takeover publishes every row of the mirror and the bucket. So the others were not acknowledged if
// each acknowledgement waited for one of the two, and neither has lost anything since. The proof is the
// synced ackrecord.Record and an unchanged database session. The unsynced receipt can only keep rows.
func (j *quarantineJudge) findUnacknowledged(ctx context.Context, q Quarantine, row catalog.ChainRow, dir surveyed, left []leftOver) (*unacknowledged, error) {
	if len(left) == 0 || row.Rebuilt() {
		return nil, nil
	}
	r, err := ackrecord.Read(j.FS, q.Dir)
	if err != nil {
		return nil, err
	}
	first, newest := left[0], dir.all[len(dir.all)-1]
	if !r.Describes(dir.writer, newest.Term) || first.Base < r.From {
		return nil, nil
	}
	if first.ID <= dir.checkpoint { // the bucket once had the row
		return nil, nil
	}
	// These two cover an older release, or a copy of the directory, that acknowledged a retry locally.
	if unmarked, err := marks.IsUnmarked(j.FS, q.Dir); unmarked || err != nil {
		return nil, err
	}
	if suspected, err := stranded.Suspected(ctx, j.Catalog, j.Chain, q.Writer); suspected || err != nil {
		return nil, err
	}
	if generation, err := catalog.Generation(ctx, j.Catalog); generation != r.Generation || err != nil {
		return nil, err
	}
	if lost, err := j.lostFromMirror(ctx, q, first); lost || err != nil {
		return nil, err
	}
	rule, err := lostcommits.Read(ctx, j.Catalog) // last, so that it covers the reads above
	if err != nil || rule.Possible(r.Server) {
		return nil, err
	}
	return &unacknowledged{proven: rule.Disproved(r.Server), since: r.Server}, nil
}

// lostFromMirror looks for the losses that lostcommits does not know of: one that only this directory's
// receipt reveals, and one that an operator has accepted.
func (j *quarantineJudge) lostFromMirror(ctx context.Context, q Quarantine, first leftOver) (bool, error) {
	receipt, err := mirroring.LoadReceipt(j.FS, q.Dir)
	if err != nil {
		return false, err
	}
	if receipt != nil && receipt.Next > first.Base {
		return true, nil
	}
	return mirror.LossAccepted(ctx, j.Catalog, j.Chain, first.Term)
}

// auditUnacknowledged records that rows are about to be deleted.
func (j *quarantineJudge) auditUnacknowledged(ctx context.Context, q Quarantine, left []leftOver) error {
	first, last := left[0], left[len(left)-1]
	rows := uint64(last.Next - first.Base)
	detail := fmt.Sprintf("the directory of writer %s was superseded and deleted with %s; all its acknowledged rows are in the log",
		q.Writer, printable.Count(rows, "unacknowledged row"))
	if err := j.Catalog.Audit(ctx, "quarantine", j.Chain.String(), detail); err != nil {
		return fmt.Errorf("record the deletion of unacknowledged rows: %w", err)
	}
	j.Logger.Info("deleting rows that were never acknowledged; no action is needed", "chain", j.Chain.String(),
		"rows", rows, "first_seq", uint64(first.Base), "first_term", uint64(first.Term), "last_term", uint64(last.Term))
	return nil
}

// reportUnmarked records the failover that left rows in a quarantined directory, if the new owner could not know of them.
func (j *quarantineJudge) reportUnmarked(ctx context.Context, q Quarantine, left []leftOver) error {
	if unmarked, err := marks.IsUnmarked(j.FS, q.Dir); !unmarked {
		return err
	}
	h := j.Holder()
	h.Writer, h.Term = q.Writer, left[len(left)-1].Term
	return stranded.ReportUnmarked(ctx, j.Catalog, h)
}
