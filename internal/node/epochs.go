package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// EpochEvery is how often a process without an open epoch looks for one.
const EpochEvery = 500 * time.Millisecond

// Epochs keeps a writer on the open epoch. Call Start, then Run. The caller closes the last
// writer passed to Serve, after Run has returned.
type Epochs struct {
	Node *Node
	// Open opens this process's writer for an epoch; see Node.WriterOptions.
	Open func(ctx context.Context, top catalog.Topology) (*localtier.Writer, error)
	// Serve directs requests to a new writer and returns. Between two epochs the previous
	// writer rejects appends with a retryable error.
	Serve func(ctx context.Context, w *localtier.Writer, top catalog.Topology)
	// CloseTimeout limits how long the writer of an ended epoch may take to close.
	CloseTimeout time.Duration

	writer *localtier.Writer
	epoch  segment.Epoch
}

// Start opens the first writer, for top or, if a reshard is in progress, for its successor.
func (e *Epochs) Start(ctx context.Context, top catalog.Topology) (err error) {
	for open := top.State == catalog.TopologyOpen; ; open = false {
		if !open {
			if top, err = e.Node.WaitOpen(ctx, top.Epoch); err != nil {
				return err
			}
		}
		var w *localtier.Writer
		err = waiting(e.Node.Logger, "local log recovery and the shard leases", func() (err error) {
			w, err = e.Open(ctx, top)
			return err
		})
		if err == nil {
			e.writer, e.epoch = w, top.Epoch
			e.Serve(ctx, w, top)
			return nil
		}
		if !e.ended(ctx, top.Epoch) {
			return err
		}
	}
}

// ended reports whether a reshard is known to have begun closing the epoch.
func (e *Epochs) ended(ctx context.Context, epoch segment.Epoch) bool {
	tops, err := e.Node.Catalog.Topologies(ctx)
	top := catalog.EpochIn(tops, epoch)
	return err == nil && top != nil && top.State != catalog.TopologyOpen
}

// Run replaces the writer whenever its epoch ends. It returns nil when ctx is cancelled.
func (e *Epochs) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return nil
		case <-e.writer.Over():
		}
		e.closeWriter(ctx)
		if err := e.advance(ctx); ctx.Err() == nil && err != nil {
			return err
		}
	}
	return nil
}

func (e *Epochs) closeWriter(ctx context.Context) {
	e.Node.log().Info("the epoch has ended", "epoch", e.epoch)
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.CloseTimeout)
	defer cancel()
	if err := e.writer.Close(bound); err != nil {
		// The next epoch's writer quarantines these rows.
		e.Node.log().Warn("the epoch ended with unpublished rows on this disk", "epoch", e.epoch, "error", err)
	}
}

// advance opens the next epoch, or the same one if the reshard was abandoned. It outlasts an
// outage, as a running writer does.
func (e *Epochs) advance(ctx context.Context) error {
	for {
		err := e.Start(ctx, catalog.Topology{Epoch: e.epoch})
		if ctx.Err() != nil || !isOutage(err) {
			return err
		}
		e.Node.log().Warn("cannot open the next epoch; retrying", "error", err)
		if err := wakeup.Wait(ctx, cmp.Or(e.Node.Poll, EpochEvery)); err != nil {
			return err
		}
	}
}

func isOutage(err error) bool {
	return errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, catalog.ErrAmbiguous) ||
		errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous)
}

// slowReshard is longer than a reshard takes with the default --drain.
const slowReshard = 45 * time.Second

// WaitOpen waits until an epoch from least on is open.
func (n *Node) WaitOpen(ctx context.Context, least segment.Epoch) (catalog.Topology, error) {
	told, warned := false, false
	for began := time.Now(); ; {
		tops, err := n.Catalog.Topologies(ctx)
		if err != nil && !errors.Is(err, catalog.ErrUnavailable) {
			return catalog.Topology{}, err
		}
		for _, t := range tops {
			if t.Epoch >= least && t.State == catalog.TopologyOpen {
				return t, nil
			}
		}
		if !told {
			n.log().Info("waiting for the next epoch to open", "from", least)
			told = true
		}
		if !warned && time.Since(began) >= slowReshard {
			n.log().Warn("no epoch is open: waiting for the topology change to end (strandline topology show)", "from", least)
			warned = true
		}
		if err := wakeup.Wait(ctx, cmp.Or(n.Poll, EpochEvery)); err != nil {
			return catalog.Topology{}, err
		}
	}
}
