package localtier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// Eviction extends the auditor's deadline for deleted rows to the writer's disk: once a
// slot is condemned, the writer keeps no copy of it. That covers what housekeeping leaves
// alone: segments held for consumers and readers, the newest segment of an idle shard,
// and spare files. Their live rows are read from the bucket. See keptcopies.go for kept slots.

// evictState is what a shard's eviction depends on. It runs again when this changes.
type evictState struct {
	term       segment.Term
	condemned  segment.ID
	deletedEnd segment.Seq // with HydrateAll: no row from here on is deleted
	hydrated   int
}

func (w *Writer) evictLoop(ctx context.Context) {
	cfg := &w.opts.Config
	every := min(cfg.Housekeeping, pressureLook)
	if cfg.HydrateAll {
		every = min(cfg.Housekeeping, DefaultHousekeeping) // each pass lists the streams, but a purge has a deadline
	}
	done := map[segment.Shard]evictState{}
	poll := wakeup.Poll{Every: every, Logger: w.opts.Logger, Warning: "cannot remove local copies of deleted slots; retrying"}
	poll.Run(ctx, func(ctx context.Context) error {
		return errors.Join(w.evict(ctx, done), w.confirmFence(ctx), pruneKeptCopies(ctx, &w.opts))
	})
}

func (w *Writer) evict(ctx context.Context, done map[segment.Shard]evictState) error {
	rows, err := w.opts.Catalog.Chains(ctx)
	if err != nil {
		return fmt.Errorf("read the chains: %w", err)
	}
	deletedEnd, err := w.deletedEnds(ctx)
	if err != nil {
		return fmt.Errorf("list the streams: %w", err)
	}
	var errs []error
	for i := range rows {
		row := &rows[i]
		s := w.shard(row.Shard)
		if s == nil || s.chain != row.Chain || row.Condemned <= 1 {
			continue
		}
		if err := s.renewSnapshot(ctx, row); err != nil {
			errs = append(errs, fmt.Errorf("shard %d: write the producer table: %w", row.Shard, err))
		}
		state := evictState{term: s.term, condemned: row.Condemned}
		state.hydrated, _ = s.hydrator.hydrated.read()
		if s.cfg.HydrateAll {
			state.deletedEnd = max(deletedEnd[row.Shard], row.WatermarkSeq+1)
			mask, err := s.limits.erasures.Mask(ctx, s.chain)
			if err != nil {
				errs = append(errs, fmt.Errorf("shard %d: %w", row.Shard, err))
				continue
			}
			state.deletedEnd = max(state.deletedEnd, mask.Last()+1)
			if s.mayBeCleaned(ctx) {
				state.deletedEnd = math.MaxUint64
			}
		}
		if state == done[row.Shard] {
			continue
		}
		switch finished, err := s.evict(ctx, row, state.deletedEnd); {
		case err != nil && !errors.Is(err, wal.ErrClosed):
			errs = append(errs, fmt.Errorf("shard %d: %w", row.Shard, err))
		case finished:
			done[row.Shard] = state
		}
	}
	return errors.Join(errs...)
}

// mayBeCleaned reports whether the bucket may lack rows that the disk still has, and that nothing else
// hides: those of compacted topics, and erased ones whose positions are no longer stored.
func (s *shardLog) mayBeCleaned(ctx context.Context) bool {
	if head, err := erasure.LoadHead(ctx, s.catalog); err != nil || !head.Dropped.IsZero() {
		return true
	}
	if s.limits.topics.Prefix().Get() == "" {
		return false
	}
	page, err := s.catalog.ListState(ctx, statetable.Cleaned, "", 1)
	return err != nil || len(page.Records) > 0
}

// evictCleaned runs before a directory is read again. Its segments of deleted slots can have old values
// whose tombstones are gone from the bucket, where a reader would continue after the next eviction.
// They can also have rows whose abort is forgotten.
func (s *shardLog) evictCleaned(ctx context.Context) {
	row := s.ChainRow()
	deleted := func(seg wal.SealedSegment) bool { return seg.ID < row.Trimmed && seg.Base < seg.Next }
	if slices.ContainsFunc(s.wal.Sealed(), deleted) && s.mayBeCleaned(ctx) {
		for _, seg := range s.wal.Sealed() {
			if deleted(seg) {
				s.progress.hideBefore(seg.Next)
			}
		}
		if _, err := s.evict(ctx, &row, math.MaxUint64); err != nil {
			s.log.Warn("cannot remove local copies of deleted slots; retrying", "error", err)
		}
	}
}

// hideBefore sends readers to the bucket for earlier rows, even if their files cannot be removed yet.
func (p *progress) hideBefore(end segment.Seq) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hiddenThrough = max(p.hiddenThrough+1, end) - 1
}

// deletedEnds returns the highest trim position in each shard, if HydrateAll is set.
func (w *Writer) deletedEnds(ctx context.Context) (map[segment.Shard]segment.Seq, error) {
	const pageSize = 1000
	ends := map[segment.Shard]segment.Seq{}
	if !w.opts.Config.HydrateAll {
		return ends, nil
	}
	for after := ""; ; {
		page, err := w.opts.Catalog.Streams(ctx, after, pageSize)
		for i := range page {
			if after = page[i].Name; page[i].LiveFrom.Epoch == w.opts.Topology.Epoch {
				shard := segment.ShardOf(after, w.opts.Topology.Shards)
				ends[shard] = max(ends[shard], page[i].LiveFrom.Seq)
			}
		}
		if err != nil {
			return ends, err
		}
		if len(page) < pageSize {
			break
		}
	}
	horizon, err := forgotten.Load(ctx, w.opts.Catalog)
	for c, last := range horizon.Lasts() {
		if c.Epoch == w.opts.Topology.Epoch {
			ends[c.Shard] = max(ends[c.Shard], last+1)
		}
	}
	return ends, err
}

// evict unlinks the segments and saved tails of condemned slots, and all spare files. With HydrateAll it
// keeps the segments that begin at or after deletedEnd. finished is false if a segment
// has to wait for its checkpoint.
func (s *shardLog) evict(ctx context.Context, row *catalog.ChainRow, deletedEnd segment.Seq) (finished bool, err error) {
	end, err := s.condemnedEnd(ctx, row)
	if err != nil {
		return false, err
	}
	var last segment.ID
	for _, seg := range s.wal.Sealed() {
		if seg.Base < seg.Next && seg.Next <= end && (!s.cfg.HydrateAll || seg.Base < deletedEnd) {
			last = seg.ID
		}
	}
	if err := s.keptCopies.save(ctx, last); err != nil {
		return false, err
	}
	s.catchUpCheckpoint(ctx)
	rollErr := s.rollPast(ctx, last)
	removed, err := s.wal.Housekeep(ctx, last+1)
	if n := len(removed); n > 0 {
		s.index.forget(removed[n-1])
	}
	if err != nil {
		return false, err
	}
	left := s.wal.Sealed()
	return len(left) == 0 || left[0].ID > last, errors.Join(rollErr, s.wal.DropSpares(), s.wal.DropTorn(row.Condemned))
}

// condemnedEnd is the first sequence number that is not in a condemned slot.
func (s *shardLog) condemnedEnd(ctx context.Context, row *catalog.ChainRow) (segment.Seq, error) {
	for at := row.Condemned; at < row.AbsorbedEnd; at++ {
		slots, err := s.catalog.Slots(ctx, s.chain, at, 1)
		if err != nil {
			return 0, fmt.Errorf("read slot %d: %w", at, err)
		}
		if len(slots) > 0 && !slots[0].Void {
			return slots[0].First, nil
		}
	}
	return row.NextSeq, nil
}

// rollPast opens an empty segment if id is the newest, which can never be unlinked.
// The next append goes into it, so a running writer publishes no additional slot.
func (s *shardLog) rollPast(ctx context.Context, id segment.ID) error {
	_, err := s.Roll(ctx, id)
	return err
}

// Roll opens a segment after id, if that is still the newest. Appends are not blocked
// while it waits for the disk.
func (s *shardLog) Roll(ctx context.Context, id segment.ID) (rolled bool, err error) {
	if s.wal.State().Segment != id || s.isStopped() {
		return false, nil
	}
	ticket, queued, err := s.sequencer.queueSegment(id, s.startAfter)
	if !queued {
		return false, err
	}
	if _, err := ticket.Wait(context.WithoutCancel(ctx)); err != nil {
		return false, s.sequencer.waitFailed("the new segment", ticket, err)
	}
	return true, nil
}

// isStopped reports whether the shard accepts no more writes. The cause was logged when it stopped.
func (s *shardLog) isStopped() bool { return s.StoppedBy() != nil }
