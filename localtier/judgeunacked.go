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
// that the log lacks. Apart from onlyImported, it is the only rule by which a writer deletes such rows.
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
	lost, err := s.lostFromMirror(ctx, q, first)
	return !lost && err == nil, err
}

// lostFromMirror looks for the losses that lostcommits does not know of: one that only this directory's
// receipt reveals, and one that an operator has accepted.
func (s *shardLog) lostFromMirror(ctx context.Context, q Quarantine, first leftOver) (bool, error) {
	receipt, err := loadReceipt(s.fs(), q.Dir)
	if err != nil {
		return false, err
	}
	if receipt != nil && receipt.next > first.Base {
		return true, nil
	}
	return mirror.LossAccepted(ctx, statetable.Of(s.catalog), s.chain, first.Term)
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
