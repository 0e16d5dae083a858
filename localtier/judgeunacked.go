package localtier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/state/lostcommits"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/localtier/wal"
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
	if stored, err := s.wasStoredElsewhere(q, dir, first); stored || err != nil {
		return false, err
	}
	// These two cover an older release, or a copy of the directory, that acknowledged a retry locally.
	if unmarked, err := s.isUnmarked(q.Dir); unmarked || err != nil {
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
	return true, nil
}

// wasStoredElsewhere reports whether the directory shows that the bucket or the mirror once had the first missing row.
func (s *shardLog) wasStoredElsewhere(q Quarantine, dir surveyed, first leftOver) (bool, error) {
	if first.ID <= dir.checkpoint {
		return true, nil
	}
	b, err := wal.ReadFile(s.fs(), filepath.Join(q.Dir, receiptFile), maxReceiptBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	receipt := decodeReceipt(b)
	return receipt != nil && receipt.next > first.Base, nil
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

// logSetAside warns, unless the directory will probably be deleted. Its verdict then warns if it is not.
func (s *shardLog) logSetAside(ctx context.Context, to string, why error) {
	level := slog.LevelWarn
	if hasAckRecord(s.fs(), to) {
		level = slog.LevelDebug
	}
	s.log.Log(ctx, level, "shard directory quarantined", "chain", s.chain.String(), "writer", s.owner.String(), "to", to, "reason", why)
}

// rejudgeEvery is how often a writer retries a verdict that an outage or a full disk prevented.
const rejudgeEvery = 30 * time.Second

// rejudgeLoop ensures that unacknowledged rows do not wait for a restart.
func rejudgeLoop(ctx context.Context, o Options) {
	o.Shards = nil // so that judgeOthers skips none
	for pause(ctx, rejudgeEvery) {
		if o.witness.MinAck() != "" && awaitsVerdict(o) {
			reconcileEnded(ctx, o)
		}
	}
}

// awaitsVerdict reports whether a directory with an ackRecord is of an earlier epoch, or is
// quarantined without rows to salvage. The next call retries what cannot be read.
func awaitsVerdict(o Options) bool {
	fsys := o.fs()
	names, _ := fsys.ReadDir(o.Dir)
	for _, name := range names {
		chain, ok := parseChain(name)
		if ok && chain.Epoch < o.Topology.Epoch && hasAckRecord(fsys, filepath.Join(o.Dir, name)) {
			return true
		}
	}
	entries, _ := aside(fsys, o.Dir)
	return slices.ContainsFunc(entries, func(q Quarantine) bool {
		v, err := readVerdict(fsys, q.Dir)
		return err == nil && isProvisional(fsys, q.Dir, v)
	})
}

// isProvisional computes Quarantine.Provisional. The verdict may be nil.
func isProvisional(fsys wal.FS, dir string, v *verdict) bool {
	if v != nil {
		return len(v.Left) == 0
	}
	return hasAckRecord(fsys, dir)
}
