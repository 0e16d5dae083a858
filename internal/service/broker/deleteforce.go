package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// An unreachable owner can acknowledge rows until its lease ends, and nothing in those rows orders
// them against a delete. So a forced delete changes nothing until that owner has published its rows
// or has been fenced. From then on it is an ordinary delete: earlier rows are either in the catalog,
// or belong to an earlier term and must pass salvage.

const (
	forcePoll = 250 * time.Millisecond
	// forcePatience covers several polls of a running writer, and its upload.
	forcePatience = 30 * time.Second
	// fenceLease is how long writers must wait if this process dies during a fence.
	fenceLease = 30 * time.Second
)

// forcedChain is a chain that a forced delete waits for.
type forcedChain struct {
	upload stranded.Upload
	// seen is the chain's row when its present term was first seen, at since.
	seen         catalog.ChainRow
	since        time.Time
	done, fenced bool
}

// force returns once the rows that the holders have acknowledged so far are published or stranded.
// It lists the shards that it fenced.
func (s *Session) force(ctx context.Context, holders ...holder) (fenced []segment.Shard, _ error) {
	var waiting []*forcedChain
	for _, h := range holders {
		c := &forcedChain{upload: stranded.NewUpload(h.chain, h.term)}
		defer c.upload.Withdraw(ctx, s.State())
		waiting = append(waiting, c)
	}
	for {
		for _, c := range waiting {
			if err := s.advanceForced(ctx, c); err != nil {
				return fenced, err
			}
			if c.fenced {
				fenced = append(fenced, c.upload.Chain.Shard)
			}
		}
		if waiting = slices.DeleteFunc(waiting, func(c *forcedChain) bool { return c.done }); len(waiting) == 0 {
			return fenced, nil
		}
		select {
		case <-s.opts.Stopping:
			return fenced, ErrStopping
		default:
		}
		if err := wakeup.Sleep(ctx, forcePoll); err != nil {
			return fenced, fmt.Errorf("nothing was deleted from shard %d, whose writer has a lease until %s; repeat the delete: %w",
				waiting[0].upload.Chain.Shard, waiting[0].seen.LeaseEnd.Format(time.RFC3339), err)
		}
	}
}

func (s *Session) advanceForced(ctx context.Context, c *forcedChain) error {
	now, err := s.catalog.Now(ctx)
	if err != nil {
		return err
	}
	row, err := s.catalog.Chain(ctx, c.upload.Chain)
	if err != nil {
		return err
	}
	if row.Term != c.seen.Term {
		c.seen, c.since = row, now
	}
	switch s.holderOf(ctx, &row, now, false).state {
	case heldByNobody:
		c.done = true
	case heldByStopped:
		if err = s.fence(ctx, row.Chain); errors.Is(err, localtier.ErrHeld) {
			return nil // a writer was first
		}
		c.done, c.fenced = true, true
	default:
		c.done, err = c.upload.Poll(ctx, s.State())
		if err == nil && !c.done && row.LeaseEnd.After(c.seen.LeaseEnd) && now.Sub(c.since) > forcePatience {
			return RefuseDelete(row.Shard, "its writer renews its lease but does not upload them, so it cannot reach the bucket or is of an older release; stop it, then repeat the delete")
		}
	}
	return err
}

func (s *Session) fence(ctx context.Context, c segment.Chain) error {
	tops, err := s.catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	top := catalog.EpochIn(tops, c.Epoch)
	if top == nil || s.parts.WriterOptions == nil {
		return ErrCannotDelete
	}
	o := s.parts.WriterOptions(*top)
	o.Config.LeaseTime = fenceLease
	if err := localtier.FenceChain(ctx, o, c.Shard); err != nil {
		return fmt.Errorf("nothing was deleted from shard %d: fence its writer: %w", c.Shard, err)
	}
	return nil
}
