package server

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
)

// WriterConfig is what differs between the processes that own shards.
type WriterConfig struct {
	Node   *node.Node
	Stack  *stack.Stack
	Logger *slog.Logger
	// Auditor runs beside the writer, and Room is its disk space. Both may be nil.
	Auditor *auditor.Auditor
	Room    *node.RewriteRoom
	// MinFreeDisk and Migrated decide readiness; see broker.CheckedWriter.
	MinFreeDisk int64
	Migrated    func() error
	// CloseTimeout limits how long the writer of an ended epoch may take to close.
	CloseTimeout time.Duration
	// Open opens the writer of an epoch.
	Open func(context.Context, catalog.Topology) (*localtier.Writer, error)
	// OnEpoch is called once requests reach an epoch's writer. It may be nil.
	OnEpoch func(context.Context, *Epoch)
}

// Epoch is the writer that serves one topology.
type Epoch struct {
	broker.CheckedWriter
	Topology catalog.Topology
}

// Task is background work that runs until its context ends. Its error stops the process.
type Task struct {
	Name string
	Run  func(context.Context) error
}

// Writer directs a broker to the writer of the open epoch. The zero value has not started.
type Writer struct {
	epoch atomic.Pointer[Epoch]
}

// Start recovers the local log and takes the shards. The caller then runs the tasks, and calls
// Close after they have returned.
func (w *Writer) Start(ctx context.Context, c WriterConfig, top catalog.Topology) ([]Task, error) {
	epochs := &node.Epochs{
		Node: c.Node, Open: c.Open, CloseTimeout: c.CloseTimeout,
		Serve: func(ctx context.Context, opened *localtier.Writer, top catalog.Topology) {
			checked := broker.CheckedWriter{Writer: opened, Node: c.Node, MinFreeDisk: c.MinFreeDisk, Room: c.Room, Migrated: c.Migrated}
			e := &Epoch{checked, top}
			w.epoch.Store(e)
			c.Stack.Broker.Serve(checked, top)
			if c.OnEpoch != nil {
				c.OnEpoch(ctx, e)
			}
		},
	}
	if err := epochs.Start(ctx, top); err != nil {
		return nil, err
	}
	stalls := health.StallReporter{Node: c.Node, State: c.Node.Catalog, Logger: c.Logger, Shards: w.Shards, Auditor: c.Auditor}
	return []Task{{"writer", epochs.Run}, {"topics", c.Stack.Run}, {"stall reporter", stalls.Run}, {"idle expiry", c.Stack.Broker.DeleteIdleStreams}}, nil
}

// Epoch returns the current epoch, or nil before Start has succeeded.
func (w *Writer) Epoch() *Epoch { return w.epoch.Load() }

// Shards returns the status of the current epoch's shards, if any.
func (w *Writer) Shards() []localtier.ShardStatus {
	if e := w.Epoch(); e != nil {
		return e.Status()
	}
	return nil
}

// Outage returns the current epoch's catalog outage, or nil.
func (w *Writer) Outage() *localtier.Outage {
	if e := w.Epoch(); e != nil {
		return e.Outage()
	}
	return nil
}

// Close publishes pending rows and releases the shards, if Start has succeeded.
func (w *Writer) Close(ctx context.Context) error {
	if e := w.Epoch(); e != nil {
		return e.Close(ctx)
	}
	return nil
}
