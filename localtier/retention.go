package localtier

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Retention at the owner (03 §9), each run of a shard in this order:
//
//	reconcile  adopt the committed watermark here
//	plan       what the policy, the slots and the cursors allow; nothing changes
//	commit     the watermark in the catalog: from here every reader skips what is below
//	reclaim    here; refs and objects are the auditor's, by the marker that the commit armed
//
// A crash after the commit leaves files that readers skip: the next run, or the next
// start, reclaims them.

// RetainOutcome is what one run did for a shard.
type RetainOutcome struct {
	// Raised: a watermark was committed by this run. WatermarkSeq is of the one that stands.
	Raised       bool
	WatermarkSeq segment.Seq
	Unlinked     int    // local segments
	Kept         string // why nothing was raised; empty if something was
}

// Retain runs retention once on all shards. A shard that fails holds up no other.
func (w *Writer) Retain(ctx context.Context) (map[segment.Shard]RetainOutcome, error) {
	t, err := w.topology(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	out := make(map[segment.Shard]RetainOutcome)
	err = w.each(func(s *shardLog) error {
		got, err := s.retainOnce(ctx, t.Retention)
		mu.Lock()
		defer mu.Unlock()
		out[s.chain.Shard] = got
		return err
	})
	return out, err
}

// topology is the writer's epoch as the catalog has it now.
func (w *Writer) topology(ctx context.Context) (catalog.Topology, error) {
	all, err := w.opts.Catalog.Topologies(ctx)
	if err != nil {
		return catalog.Topology{}, fmt.Errorf("read the topology: %w", err)
	}
	for _, t := range all {
		if t.Epoch == w.opts.Topology.Epoch {
			return t, nil
		}
	}
	return catalog.Topology{}, witness.Stale("it no longer has epoch %d", w.opts.Topology.Epoch)
}

// retainLoop is retention's schedule. What it does not manage it says, and tries again.
func (w *Writer) retainLoop(ctx context.Context) {
	poll := wakeup.Poll{Every: w.opts.Config.RetentionEvery, Logger: w.opts.Logger, Warning: "retention failed; retrying"}
	poll.Run(ctx, func(ctx context.Context) error {
		_, err := w.Retain(ctx)
		return err
	})
}

func (s *shardLog) retainOnce(ctx context.Context, policy catalog.Retention) (RetainOutcome, error) {
	s.retain.Lock()
	defer s.retain.Unlock()
	if err := s.StoppedBy(); err != nil {
		return RetainOutcome{Kept: "the shard stopped"}, nil //nolint:nilerr // who stopped it said why
	}
	row := s.ChainRow()
	out := RetainOutcome{WatermarkSeq: row.WatermarkSeq, Kept: "the policy keeps everything"}
	unlinked, err := s.reclaimLocal(ctx, row)
	out.Unlinked = unlinked
	if err != nil || policy.Keeps() {
		return out, err
	}
	slots, err := catalog.RetentionSlots(ctx, s.catalog, &row)
	if err != nil {
		return out, fmt.Errorf("read the slots: %w", err)
	}
	row, raised, err := s.raise(ctx, policy, slots, row.NextSeq)
	if errors.Is(err, errOlderEpoch) {
		out.Kept = err.Error()
		return out, nil
	}
	if err != nil || !raised {
		out.Kept = "consumers and limits allow no more"
		return out, err
	}
	out.Raised, out.WatermarkSeq, out.Kept = true, row.WatermarkSeq, ""
	// A crash here, or a failure below, leaves files whose rows nobody is given any more.
	if err := s.at(StepWatermark); err != nil {
		return out, err
	}
	unlinked, err = s.reclaimLocal(ctx, row)
	out.Unlinked += unlinked
	return out, errors.Join(err, s.at(StepReclaimed))
}

// raise plans and commits with the cursors held still: a consumer that is made meanwhile
// is counted here, or starts at the watermark committed. Seqs from next on were absorbed after
// slots was read. They may be holes, so they do not count.
func (s *shardLog) raise(ctx context.Context, policy catalog.Retention, slots []catalog.SlotRow, next segment.Seq) (catalog.ChainRow, bool, error) {
	now, err := s.catalog.Now(ctx)
	if err != nil {
		return catalog.ChainRow{}, false, fmt.Errorf("read the catalog's clock: %w", err)
	}
	rules, _, err := catalog.ReadPrefixRules(ctx, s.catalog)
	if err != nil {
		return catalog.ChainRow{}, false, err
	}
	plan := func() (catalog.Watermark, catalog.ChainRow, bool) {
		row := s.ChainRow()
		known := row
		known.NextSeq = next
		mark, ok := catalog.PlanRetention(catalog.RetentionInput{
			Row: known, Policy: policy, Slots: slots, Local: s.carried.holding(), Now: now, MinAge: rules.Longest(),
		})
		return mark, row, ok
	}
	if _, row, ok := plan(); !ok {
		return row, false, nil
	}
	if err := s.checkOlderEpochs(ctx); err != nil {
		return catalog.ChainRow{}, false, err
	}
	if _, err := witness.CheckHead(ctx, s.catalog, s.bucket.Set.First(), s.chain); err != nil {
		return catalog.ChainRow{}, false, err
	}
	if err := s.lockCursors(ctx); err != nil {
		return catalog.ChainRow{}, false, err
	}
	defer s.unlockCursors()
	mark, row, ok := plan()
	if !ok {
		return row, false, nil
	}
	if err := s.at(StepPlanned); err != nil {
		return row, false, err
	}
	mark.Chain, mark.Term = s.chain, s.term
	row, err = s.commitWatermark(ctx, mark)
	return row, err == nil, err
}

var errOlderEpoch = errors.New("older rows must expire first")

// checkOlderEpochs fails with errOlderEpoch while expiring rows here would leave a gap in a stream.
func (s *shardLog) checkOlderEpochs(ctx context.Context) error {
	epochs, err := s.catalog.Topologies(ctx)
	if err != nil {
		return fmt.Errorf("read the topology: %w", err)
	}
	older, blocked, err := catalog.NewEpochOrder(s.catalog, epochs).Blocker(ctx, s.chain)
	if !blocked {
		return err
	}
	s.log.Info("retention is waiting for an older epoch to expire; if this persists, check that an auditor is running, and that epoch's consumers and retention in strandline status",
		"older_epoch", older.Epoch, "older_shard", older.Shard)
	return fmt.Errorf("%w: shard %d of epoch %d still has some", errOlderEpoch, older.Shard, older.Epoch)
}

// commitWatermark is the point of no return. After an unknown outcome it is asked again:
// the verb is a no-op once it stands.
func (s *shardLog) commitWatermark(ctx context.Context, mark catalog.Watermark) (row catalog.ChainRow, err error) {
	for range takeAttempts {
		if row, err = s.catalog.RaiseWatermark(ctx, mark); !errors.Is(err, catalog.ErrAmbiguous) {
			break
		}
	}
	// The catalog does not check the term of a watermark that it already has. A later owner's
	// chain row would make this owner's unpublished rows count as published.
	if err == nil && row.Term != s.term {
		err = catalog.Conflict("RaiseWatermark", "term", s.term, row.Term)
	}
	if err != nil {
		// Another owner's term, or a cursor of the row that is not published yet: no more than
		// that nothing was given up. The lease's loop finds out about the first.
		return row, fmt.Errorf("commit the watermark: %w", err)
	}
	s.watermarkMoved(row)
	return row, nil
}

// watermarkMoved takes in a watermark that was committed. chainMoved would do, but for an
// absorb that answers later with what it read before.
func (s *shardLog) watermarkMoved(row catalog.ChainRow) {
	s.chainMoved(row)
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if row.WatermarkSeq > p.row.WatermarkSeq {
		p.row.WatermarkSeq, p.row.WatermarkSegment = row.WatermarkSeq, row.WatermarkSegment
	}
}

// adoptWatermark is step 1 at a start. A disk that refuses costs room, not truth.
func (s *shardLog) adoptWatermark(ctx context.Context, row catalog.ChainRow) {
	if _, err := s.reclaimLocal(ctx, row); err != nil {
		s.NoteFailure("delete expired segments", err)
	}
}

// reclaimLocal unlinks the local segments at or below the committed watermark. Which
// they are is found by seq: a slot's position may lie above its segment's local id.
func (s *shardLog) reclaimLocal(ctx context.Context, row catalog.ChainRow) (int, error) {
	s.catchUpCheckpoint(ctx)
	checkpoint, _ := s.wal.LastCheckpoint()
	r, ok := planReclaim(s.wal.Sealed(), min(checkpoint.Segment+1, s.wal.State().Segment), row.WatermarkSeq)
	if !ok {
		return 0, nil
	}
	// The newest segment's SegmentStart is the write-forward of seed 000: it repeats every
	// consumer and producer, is fsynced, and is never reclaimed.
	gone, err := s.wal.Reclaim(ctx, r)
	if n := len(gone); n > 0 {
		s.index.forget(gone[n-1])
		s.boundSpares()
	}
	if errors.Is(err, wal.ErrClosed) {
		err = nil
	}
	return len(gone), err
}

// planReclaim is the last local segment below `before` that lies wholly at or below the
// watermark. What is not checkpointed stays, and so does the newest.
func planReclaim(local []wal.SealedSegment, before segment.ID, watermark segment.Seq) (r segment.Reclaim, ok bool) {
	for _, seg := range local {
		if watermark == 0 || seg.Next > watermark+1 || seg.ID >= before {
			break
		}
		r, ok = segment.Reclaim{Seq: seg.Next - 1, Segment: seg.ID}, true
	}
	return r, ok
}
