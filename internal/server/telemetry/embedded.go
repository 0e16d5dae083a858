package telemetry

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
)

// StartEmbedded reports a node of the embedded library to its program's registry until the node is
// closed, which the caller must do after an error too.
func StartEmbedded(ctx context.Context, n *node.Node, registry prometheus.Registerer) (stack.Meter, error) {
	p, err := Start(ctx, Config{Command: "library", Version: moduleVersion(), Logger: n.Logger, embedded: true})
	if err != nil {
		return nil, err
	}
	n.OnClose(func() error { return p.Close(context.WithoutCancel(ctx)) })
	n.Catalog = p.Catalog(n.Catalog)
	src := Sources{Stores: n.Stores, Stale: n.Stale, Latency: n.Latency, Pool: n.Direct.Pool}
	src.Mirror = n.Catalog.Mirror()
	p.Watch(src)
	collector := describedCollector{p.reg}
	if err := registry.Register(collector); err != nil {
		return nil, fmt.Errorf("register Options.Metrics: %w; if DBs share a registry, label each with prometheus.WrapRegistererWith", err)
	}
	n.OnClose(func() error {
		registry.Unregister(collector)
		return nil
	})
	return embeddedMeter{p, n}, nil
}

// describedCollector declares the table's metrics. OpenTelemetry's collector declares none, so a
// registry could neither unregister it nor detect a second one.
type describedCollector struct{ prometheus.Collector }

func (describedCollector) Describe(out chan<- *prometheus.Desc) {
	for _, g := range Table() {
		for _, m := range g.Metrics {
			out <- prometheus.NewDesc(m.Name, m.Help, m.Labels, nil)
		}
	}
}

type embeddedMeter struct {
	*Provider
	node *node.Node
}

func (m embeddedMeter) WatchWriter(w stack.Writing) {
	src := *m.sources.Load()
	src.AddAuditor(m.node.Catalog, w.Auditor)
	src.RewritingHeld = w.Room.Held
	src.Writer = func() Shards { return w.Writer() }
	src.Outage = func() *localtier.Outage { return w.Writer().Outage() }
	src.Disk = &Disk{Dir: m.node.Dir, MinFree: localtier.DefaultMinFreeDisk, QuarantineMax: localtier.DefaultQuarantineMax}
	src.Ready = func() error {
		return broker.CheckedWriter{Writer: w.Writer(), Node: m.node, MinFreeDisk: src.Disk.MinFree}.Ready()
	}
	m.Watch(src)
}

// moduleVersion is the version of Strandline that the program depends on.
func moduleVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if dep.Path == scope {
				return dep.Version
			}
		}
	}
	return "unknown"
}
