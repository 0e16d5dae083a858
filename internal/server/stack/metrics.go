package stack

import (
	"context"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// Metrics connects the embedded library to a metrics package that it must not link. The library
// exports this type, so it has no exported fields or methods. The zero value reports nothing.
type Metrics struct{ start StartMeter }

// StartMeter begins to measure a node that is not in use yet, until the node is closed.
type StartMeter func(context.Context, *node.Node) (Meter, error)

// Meter measures one embedded deployment.
type Meter interface {
	// Duty times one pass of an auditor's job.
	Duty(ctx context.Context, duty string, run func(context.Context) (int, error)) (int, error)
	// WatchWriter adds what a read-only process lacks.
	WatchWriter(Writing)
}

// Writing is what an embedded writer runs.
type Writing struct {
	Writer  func() *localtier.Writer // of the current epoch
	Auditor *auditor.Auditor
	Room    *node.RewriteRoom
}

// NewMetrics returns Metrics that call start for each node.
func NewMetrics(start StartMeter) Metrics { return Metrics{start} }

// StartMetrics starts m for a node.
func StartMetrics(ctx context.Context, m Metrics, n *node.Node) (Meter, error) {
	if m.start == nil {
		return noMeter{}, nil
	}
	return m.start(ctx, n)
}

type noMeter struct{}

func (noMeter) Duty(ctx context.Context, _ string, run func(context.Context) (int, error)) (int, error) {
	return run(ctx)
}

func (noMeter) WatchWriter(Writing) {}
