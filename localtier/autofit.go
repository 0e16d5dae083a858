package localtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// judgeSelf decides what the next heartbeat says about this writer's disk and bucket.
func (a *assigner) judgeSelf(dirErr error) {
	free, diskErr := a.disk.left()
	full := diskErr == nil && free < a.disk.least
	if a.bucketErr == nil {
		a.lostBucket = false
	} else if a.waitsForBucket() {
		a.lostBucket = true // it stays set, so that the idle shards follow the busy ones
	}
	if a.self.Quick {
		a.self.Stalled = a.lostBucket || full || slices.ContainsFunc(a.w.held(), (*shardLog).diskFailed)
	}
	impaired := errors.Join(a.bucketErr, dirErr, diskErr) != nil || a.writesSuspended()
	a.self.Unfit, a.self.LowOnDisk = impaired || full || a.self.Stalled, full && !impaired
}

func (s *shardLog) diskFailed() bool {
	if s.progress.refusal() != nil {
		return false // its log may be closed
	}
	return s.wal.Err() != nil || s.stalls.writeStalled() != ""
}

// waitsForBucket reports whether a slow bucket may be holding up clients that another writer could serve.
// The mirror keeps appends going, but reads of older rows still need the bucket.
func (a *assigner) waitsForBucket() bool {
	if !a.self.Quick {
		return false
	}
	taking := a.running(jobTake)
	if a.taking.sample(taking, taking > 0) >= slowUpload {
		return true
	}
	return slices.ContainsFunc(a.w.held(), func(s *shardLog) bool { return s.progress.uploadOverdue() })
}

// writesSuspended reports whether the bucket has yet to pass its startup check.
func (a *assigner) writesSuspended() bool {
	return a.bucket.Set.First().Driver().WritesSuspended()
}

// probe checks the bucket, but only while a shard may be about to move: an idle deployment
// pays for no requests.
func (a *assigner) probe(ctx context.Context) {
	select {
	case a.bucketErr = <-a.probed:
		a.probed, a.probedAt = nil, time.Now()
	default:
	}
	handover := a.plan.Offered || a.self.Offering
	needed := a.waitsForBucket() || a.bucketErr != nil || a.plan.Waiting > 0 || a.plan.Suspects || handover
	if !needed || a.probed != nil || time.Since(a.probedAt) < assign.Heartbeat {
		return
	}
	// A start and a handover need the result now. Otherwise quick heartbeats cannot wait for it.
	// No heartbeat can wait for a bucket that is known to be slow.
	decidesHandover := handover && a.bucketErr == nil
	limit := a.delays().ForBucket(probeTimeout)
	mayWait := decidesHandover || !a.self.Quick
	if !a.serving || mayWait && limit == probeTimeout {
		a.bucketErr = a.probeBucket(ctx, limit)
		a.probedAt = time.Now()
		return
	}
	result := make(chan error, 1)
	a.probed = result
	a.jobs.Go(func() { result <- a.probeBucket(a.w.opts.task.Start(ctx, "bucket probe"), limit) })
}

func (a *assigner) probeBucket(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, _, err := a.bucket.Set.First().ReadAll(ctx, segment.HeadKey(segment.Chain{Epoch: a.w.opts.Topology.Epoch}), segment.MaxHeadBytes)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("probe the bucket: %w: %w", objstore.ErrUnavailable, err)
	}
	return nil
}
