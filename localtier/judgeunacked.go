package localtier

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/mirror"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
)

// neverAcknowledged reports whether it is certain that no client got an acknowledgement for the rows
// that the log lacks. It is the only rule by which a writer deletes such rows.
//
// A takeover publishes every row of the mirror and the bucket. So the others were not acknowledged if
// each acknowledgement waited for one of the two, and neither has lost anything since.
func (s *shardLog) neverAcknowledged(ctx context.Context, q Quarantine, row catalog.ChainRow, dir surveyed, left []leftOver) (bool, error) {
	if len(left) == 0 || row.Rebuilt() {
		return false, nil
	}
	r, err := readAckRecord(s.fs(), q.Dir)
	if err != nil {
		return false, err
	}
	first, newest := left[0], dir.all[len(dir.all)-1]
	if !r.describes(dir.writer, newest.Term) || first.Base < r.From {
		return false, nil
	}
	if first.ID <= dir.checkpoint { // the bucket once had the row
		return false, nil
	}
	// These two cover an older release, or a copy of the directory, that acknowledged a retry locally.
	if unmarked, err := isUnmarked(s.fs(), q.Dir); unmarked || err != nil {
		return false, err
	}
	state := statetable.Of(s.catalog)
	if suspected, err := stranded.Suspected(ctx, state, s.chain, q.Writer); suspected || err != nil {
		return false, err
	}
	if generation, err := catalog.Generation(ctx, state); generation != r.Generation || err != nil {
		return false, err
	}
	if lost, err := lostcommits.Possible(ctx, s.catalog, r.Server); lost || err != nil {
		return false, err
	}
	return s.neverMirrored(ctx, q, r, first)
}

// neverMirrored reports whether it is certain that the mirror did not acknowledge the first missing row.
// It does not rely on lostcommits, which a false declaration or a restored disk snapshot misleads.
func (s *shardLog) neverMirrored(ctx context.Context, q Quarantine, r *ackRecord, first leftOver) (bool, error) {
	receipt, err := loadReceipt(s.fs(), q.Dir)
	if err != nil {
		return false, err
	}
	if receipt != nil && receipt.next > first.Base {
		return false, nil
	}
	// After a power cut, even a valid receipt may be an old one.
	receiptIsLatest := receipt != nil && r.Boot != "" && r.Boot == s.bootID(q.Dir)
	if receiptIsLatest || r.Unmirrored {
		return true, nil
	}
	// A database that has run throughout has lost only what accept-loss deleted.
	if accepted, err := mirror.LossAccepted(ctx, statetable.Of(s.catalog), s.chain, first.Term); accepted || err != nil {
		return false, err
	}
	session, err := s.catalog.Session(ctx)
	if err != nil {
		return false, err
	}
	if session != r.Server.Session {
		s.log.Info("cannot check which rows were mirrored: this disk may have lost its record of them, and the database has restarted or failed over",
			"dir", q.Dir, "written_in", string(r.Server.Session))
		return false, nil
	}
	return true, nil
}

// auditUnacknowledged records that rows are about to be deleted.
func (s *shardLog) auditUnacknowledged(ctx context.Context, q Quarantine, left []leftOver) error {
	first, last := left[0], left[len(left)-1]
	rows := uint64(last.Next - first.Base)
	detail := fmt.Sprintf("the directory of writer %s was superseded and deleted with %s; all its acknowledged rows are in the log",
		q.Writer, printable.Count(rows, "unacknowledged row"))
	if err := s.catalog.Audit(ctx, "quarantine", s.chain.String(), detail); err != nil {
		return fmt.Errorf("record the deletion of unacknowledged rows: %w", err)
	}
	s.log.Info("deleting rows that were never acknowledged; no action is needed", "chain", s.chain.String(),
		"rows", rows, "first_seq", uint64(first.Base), "first_term", uint64(first.Term), "last_term", uint64(last.Term))
	return nil
}
