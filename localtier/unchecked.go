package localtier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// A writer can start while its bucket fails with witness.ErrUnchecked. It resumes only the chains
// that the catalog assigns to its own directories, and compares each with the bucket before the
// first upload.

func isUnchecked(err error) bool { return errors.Is(err, witness.ErrUnchecked) }

// lookToTake is look, but it accepts an unchecked bucket if this directory can resume the chain.
func (s *shardLog) lookToTake(ctx context.Context) (row catalog.ChainRow, err error) {
	row, err = s.checkWitnessAndLook(ctx)
	s.unchecked = isUnchecked(err)
	if !s.unchecked {
		return row, err
	}
	row, rowErr := s.catalog.Chain(ctx, s.chain)
	if rowErr != nil {
		return row, fmt.Errorf("read the chain row: %w", rowErr)
	}
	d, fitErr := s.fits(ctx, row)
	if witness.IsStale(fitErr) {
		return row, fitErr
	}
	// wayTakeBack includes a restart whose term opened no segment.
	_, links := linksTo(row, s.wal.Sealed(), s.wal.State())
	continuesOwnLog := d.way == wayResume || d.way == wayTakeBack
	if row.Owner == s.owner && links && continuesOwnLog {
		return row, nil
	}
	return row, fmt.Errorf("this directory cannot resume the shard, and taking it needs the bucket: %w", err)
}

// checkWitnessAndLook first checks a witness that the start could not reach, because that may be in
// another bucket than the chain.
func (s *shardLog) checkWitnessAndLook(ctx context.Context) (catalog.ChainRow, error) {
	if s.startedUnchecked {
		if err := s.witness.Check(ctx); err != nil {
			return catalog.ChainRow{}, err
		}
	}
	return s.look(ctx)
}

// checkResumed verifies that the catalog has lost no commit, if the shard resumed without its bucket.
// It must pass before the first upload, which could otherwise extend a chain that was taken over.
func (s *shardLog) checkResumed(ctx context.Context) error {
	if !s.unchecked {
		return nil
	}
	if err := s.witness.Check(ctx); err != nil {
		return err
	}
	if _, err := witness.CheckChain(ctx, s.catalog, s.bucket.Set.First(), s.chain); err != nil {
		return err
	}
	s.unfinished.abortLeftovers(ctx)
	if err := s.quarantine.judgeAside(ctx); err != nil {
		return err
	}
	s.unchecked = false
	return nil
}

// awaitBucket returns once the bucket is no longer unchecked, or false if ctx ends first.
func (o Options) awaitBucket(ctx context.Context) bool {
	for o.unchecked && isUnchecked(o.witness.Check(ctx)) {
		if !pause(ctx, time.Second) {
			return false
		}
	}
	return true
}

// resumable returns the shards that an automatic writer may open although its bucket is unchecked.
func (a *assigner) resumable(v *assign.View, dirs map[segment.Shard]segment.UUID) map[segment.Shard]bool {
	own := map[segment.Shard]bool{}
	for i := range v.Shards {
		row := &v.Shards[i].Row
		if identity, onDisk := dirs[row.Shard]; onDisk && identity == row.Owner && isUnchecked(a.bucketErr) {
			own[row.Shard] = true
		}
	}
	return own
}
