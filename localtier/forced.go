package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// A forced delete waits until a chain's owner has either published its rows or been fenced.

// requestedUploadTimeout bounds how long a request delays the writer's next poll, which retries it.
const requestedUploadTimeout = 20 * time.Second

// serveUploads flushes the shards that forced deletes are waiting for.
func (w *Writer) serveUploads(ctx context.Context) {
	if !w.opts.witness.UploadsRequested() {
		return
	}
	state := statetable.Writable(w.opts.Catalog)
	requests, err := stranded.PendingUploads(ctx, state, w.opts.Now())
	err = errors.Join(err, w.each(func(s *shardLog) error {
		own := slices.DeleteFunc(slices.Clone(requests), func(u stranded.Upload) bool { return u.Chain != s.chain || u.Term > s.term })
		if len(own) == 0 {
			return nil
		}
		err := within(ctx, requestedUploadTimeout, s.flush)
		for i := 0; err == nil && i < len(own); i++ {
			err = own[i].Confirm(ctx, state)
		}
		return err
	}))
	if err != nil && ctx.Err() == nil {
		w.opts.Logger.Warn("cannot upload the rows that a forced delete waits for; retrying", "error", err)
	}
}

// FenceChain takes a chain over as a new writer would, and releases it at once. Rows that are only
// on the previous owner's disk can then enter the log only by salvage. It needs no directory, and
// may be repeated after any error. Without o.Steal, it fails with ErrHeld until the lease has ended.
func FenceChain(ctx context.Context, o Options, shard segment.Shard) error {
	s, err := shardWithoutDir(ctx, o, shard)
	if err != nil {
		return err
	}
	if err = s.fenceOwner(ctx); movedOn(err) {
		return s.notAcquired(ErrHeld, err)
	}
	if s.term != 0 {
		// If this fails, the lease expires.
		_ = within(context.WithoutCancel(ctx), catalogTimeout, func(ctx context.Context) error { return s.catalog.ReleaseChain(ctx, s.chain, s.owner, s.term) })
	}
	return err
}

func (s *shardLog) fenceOwner(ctx context.Context) error {
	if err := s.witness.Check(ctx); err != nil {
		return err
	}
	row, err := s.look(ctx)
	if err != nil || row.Closed {
		return err
	}
	if row, err = s.acquireTerm(ctx, row, false); err != nil {
		return err
	}
	// After a crash before the fence, stranded.MayResume makes the next forced delete start again.
	if row, err = s.takeOver(ctx, row, false); err != nil {
		return err
	}
	if _, err := s.retireMirrorMarks(ctx, false); err != nil {
		return fmt.Errorf("check the previous owner's mirrored rows: %w", err)
	}
	if err := s.reportStranded(ctx); err != nil {
		return err
	}
	return s.confirmOwnTerm(ctx, row)
}
