package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

const (
	// idlePoll is how often a writer checks whether the auditor has found idle streams.
	idlePoll = 2 * time.Second
	// maxIdlePoll keeps it from reading postponed requests all the time.
	maxIdlePoll = time.Minute
	// doubtRetry separates the attempts to learn the outcome of a commit.
	doubtRetry = 500 * time.Millisecond
)

// DeleteIdleStreams deletes the streams in this writer's shards that an auditor has found idle, unless
// they have newer rows. It runs until ctx ends, and returns nil.
func (b *Broker) DeleteIdleStreams(ctx context.Context) error {
	var last streamops.IdleResult
	poll := wakeup.Poll{
		Pause:  func(wakeup.Outcome) time.Duration { return min(max(last.Wait, idlePoll), maxIdlePoll) },
		Logger: b.opts.Logger, Warning: "cannot delete idle streams; retrying",
	}
	poll.Run(ctx, func(ctx context.Context) (err error) {
		waited := last.Wait > 0
		last, err = b.streams.DeleteIdle(ctx, idleOwner{b.As(Caller{})})
		if last.Wait > 0 && !waited {
			b.opts.Logger.InfoContext(ctx, "idle streams are kept for now, because a failover or rebuild may have left out their newest rows", "for", last.Wait)
		}
		if last.Streams > 0 {
			b.opts.Logger.InfoContext(ctx, "deleted idle streams", "streams", last.Streams)
		}
		retriesItself := errors.Is(err, catalog.ErrUnavailable) || chainread.IsAny(err, errShardMoved, catalog.ErrOwnerChanged) || chainread.Moved(err)
		if retriesItself {
			return nil // the lease renewal reports an outage, and the next owner finds the requests
		}
		return err
	})
	return nil
}

// idleOwner is a writer as a streamops.IdleHolder.
type idleOwner struct{ *Session }

func (o idleOwner) Holds(_ context.Context, row *catalog.ChainRow) (bool, error) {
	return o.writes(row.Chain) && row.Term != 0 && o.writer.Term(row.Shard) == row.Term, nil
}

func (o idleOwner) Delete(ctx context.Context, d *streamops.IdleDelete) error {
	shards, resume, err := o.writer.PauseEach(ctx, d.Streams)
	if err != nil {
		return err
	}
	paused := o.registrations(shards)
	hasAllRows := func(ctx context.Context) error { return o.checkHeldHere(ctx, paused) }
	err = d.Run(ctx, hasAllRows)
	for d.InDoubt() {
		if wakeup.Sleep(ctx, doubtRetry) != nil {
			return err // the process is stopping, so the streams can stay paused until the next term
		}
		err = d.Run(ctx, hasAllRows)
	}
	o.rows.AnnounceDeletes(ctx, func(stream string) bool {
		_, found := slices.BinarySearch(d.Streams, stream)
		return found
	})
	resume()
	return err
}

// checkHeldHere fails unless the catalog has this process as the owner of the paused shards, with all their slots.
func (s *Session) checkHeldHere(ctx context.Context, paused pausedShards) error {
	holders, err := s.holders(ctx, paused)
	if err != nil {
		return err
	}
	for shard := range paused {
		chain := segment.Chain{Epoch: s.number, Shard: shard}
		if !slices.ContainsFunc(holders, func(h holder) bool { return h.chain == chain && h.state == heldHere }) {
			return errShardMoved
		}
	}
	return nil
}
