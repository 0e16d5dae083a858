package prommetrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/internal/server/telemetry"
)

// New returns a value for strandline.Options.Metrics. Open registers the DB's metrics, and Close
// unregisters them. A nil registry turns them off.
//
// DBs that share a registry each need their own label value, from prometheus.WrapRegistererWith.
// Without one, the second Open fails.
func New(registry prometheus.Registerer) stack.Metrics {
	if registry == nil {
		return stack.Metrics{}
	}
	return stack.NewMetrics(func(ctx context.Context, n *node.Node) (stack.Meter, error) {
		return telemetry.StartEmbedded(ctx, n, registry)
	})
}
