package broker

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ReadPrefixOwned is the part of another writer's ReadPrefix that only this one can serve: the rows
// of a chain that it owns, from a seq on.
func (s *Session) ReadPrefixOwned(ctx context.Context, q PrefixRead, c segment.Chain, from segment.Seq) (Origin, iter.Seq2[Row, error]) {
	log := s.LogOf(c)
	return Origin{Chain: c, Term: log.term}, s.prefixRows(ctx, q, func(r *prefixRead) error {
		r.chain, r.next = c, from
		return r.readDisk(ctx, log)
	})
}

// readRecent reads the rest of an open chain from wherever it is, and follows the shard if it moves.
func (r *prefixRead) readRecent(ctx context.Context) error {
	for began := time.Now(); !r.q.Published; {
		origin, _ := r.chainOrigin(ctx, r.chain, segment.Pos{})
		owner := strings.TrimSuffix(origin.Owner, "/")
		var err error
		switch {
		case origin.Term != 0:
			err = r.readDisk(ctx, r.LogOf(r.chain))
		case r.needsNoOwner(origin):
			return r.readBucket(ctx, 0)
		case origin.err != nil:
			return origin.err
		case !r.asksOwners() || !origin.Leased || owner == "" || slices.Contains(r.unreachable, owner) || r.peers.silent(ctx, owner):
			return r.skipOwner(ctx)
		default:
			err = r.readOwner(ctx, owner)
		}
		switch {
		case err == nil:
			return nil
		case origin.Term != 0 && !Moved(err) && !LogStopped(err), errors.Is(err, catalog.ErrForked):
			return err
		case time.Since(began) > r.HoldLimit() || origin.Term != 0 && !Moved(err):
			return r.skipOwner(ctx)
		case !Moved(err):
			r.unreachable = append(r.unreachable, owner) // it may have published its rows before it stopped
		}
		if err := wakeup.Sleep(ctx, holdPoll); err != nil {
			return err
		}
	}
	return r.readBucket(ctx, 0)
}

func (r *prefixRead) skipOwner(ctx context.Context) error {
	r.skipped = append(r.skipped, r.chain.Shard)
	return r.readBucket(ctx, 0)
}

func (r *prefixRead) readDisk(ctx context.Context, log Log) error {
	if log.Exists() {
		b := r.times
		b.Streams = r
		scan := func() iter.Seq2[coldload.ShardRow, error] {
			return log.epoch.shardSource(r.chain).RowsWithin(ctx, r.chain, r.next, b)
		}
		// A source that no longer has the shard ends with the published rows, without an error.
		if err := r.deliverStored(ctx, Origin{Chain: r.chain, Term: log.term}, scan); err != nil || r.done || r.LogOf(r.chain) == log {
			return err
		}
	}
	return &localtier.NotOwnerError{Shard: r.chain.Shard}
}

// readOwner forwards the caller's token, so the owner checks it again.
func (r *prefixRead) readOwner(ctx context.Context, owner string) error {
	watched, stop := r.peers.whileOwner(ctx, r.chain, owner)
	defer stop()
	from := Range{From: segment.Pos{Epoch: r.chain.Epoch, Seq: r.next}, Since: r.q.Since}
	up, err := r.peers.remote.Read(watched, owner, r.caller, RemoteRead{Chain: r.chain, Prefix: &r.q.Prefix, Range: from})
	if err != nil {
		return err
	}
	defer up.Close()
	// The owner does not say which streams it ended at an open transaction. So if it fails, the next
	// source starts where it did, and omits the rows that were relayed.
	defer func() { r.next = from.From.Seq }()
	return r.deliver(ctx, Origin{Chain: r.chain, Term: up.Start().Term}, r.Outcomes().Cached(), func(yield func(coldload.ShardRow, error) bool) {
		for {
			row, err := up.Next()
			if errors.Is(err, ErrOpenTransaction) {
				r.stoppedAtOpen.Store(true)
			}
			if errors.Is(err, io.EOF) || !yield(row.ShardRow, err) {
				return
			}
			r.relayed[row.Stream] = max(r.relayed[row.Stream], row.Seq)
		}
	})
}
