package cli

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/server/telemetry"
	"github.com/strandline/strandline/objstore"
)

// telemetryFlags say where metrics and traces are pushed. GET /metrics is there without
// them, and so are OTEL_EXPORTER_OTLP_ENDPOINT and its kin.
type telemetryFlags struct {
	otlp     string
	interval time.Duration
}

func (f *telemetryFlags) register(fs *pflag.FlagSet) {
	fs.StringVar(&f.otlp, "telemetry-otlp", "", "push metrics and traces to this http(s):// or grpc(s):// collector URL (default: OTEL_EXPORTER_OTLP_ENDPOINT, if set)")
	fs.DurationVar(&f.interval, "telemetry-interval", telemetry.DefaultInterval, "interval between metric pushes, 1s to 1h")
}

func (f *telemetryFlags) config(command string, log *slog.Logger) telemetry.Config {
	c := telemetry.Config{Command: command, Version: buildVersion(), OTLP: f.otlp, Interval: f.interval, Logger: log}
	if c.Interval == 0 {
		c.Interval = -1 // the package's zero is its default; whoever typed it is wrong
	}
	return c
}

func (f *telemetryFlags) validate() error { return f.config("", nil).Validate() }

// start begins a process's telemetry: from here every verb of the tier's catalog is timed.
// The tier's end is its end.
func (f *telemetryFlags) start(ctx context.Context, command string, t *tier, log *slog.Logger) error {
	p, err := telemetry.Start(ctx, f.config(command, log))
	if err != nil {
		return err
	}
	t.watch = p
	t.OnClose(func() error { return p.Close(context.WithoutCancel(ctx)) })
	if t.Catalog == nil {
		return nil
	}
	t.pool, t.newer = t.Direct.Pool, t.Direct.Newer
	t.Catalog = p.Catalog(t.Catalog)
	t.WatchCatalog(ctx)
	t.mirror = t.Catalog.Mirror()
	return nil
}

// watched is what every process has to be looked at.
func (t *tier) watched() telemetry.Sources {
	src := telemetry.Sources{Stores: func() []*objstore.Store { return t.Stores() }, Pool: t.pool, Mirror: t.mirror}
	if t.Catalog != nil {
		src.Stale, src.Latency = t.Stale, t.Latency
	}
	return src
}

// audited adds what an auditor has.
func (t *tier) audited(src telemetry.Sources, aud *auditor.Auditor) telemetry.Sources {
	src.AddAuditor(t.Catalog, aud)
	return src
}

// shown puts the scrape beside the routes, and the counters around them.
func (s *surroundings) shown(t *tier) {
	if t.watch != nil {
		s.metrics, s.wrap, s.named = t.watch.Metrics(), t.watch.Wrap, t.watch.SetAddress
	}
}

// watched is what the owner of shards has, whichever epoch it is in.
func (s *service) watched() telemetry.Sources {
	src := s.tier.watched()
	src.Writer = func() telemetry.Shards {
		if now := s.writer.Epoch(); now != nil {
			return now.Writer
		}
		return nil
	}
	src.Ready, src.Outage = s.ready, s.writer.Outage
	src.Disk = &telemetry.Disk{Dir: s.tier.Dir, MinFree: s.flags.writer.MinFreeDisk, QuarantineMax: s.flags.writer.QuarantineMax, Left: s.leftBehind}
	if s.audited != nil {
		src = s.tier.audited(src, s.audited)
		src.RewritingHeld = s.room.Held
	}
	return src
}

// errRecovering: the local logs are being read.
var errRecovering = errors.New("recovery is in progress")

// ready is what /readyz says, but for the way out, which is told by it alone.
func (s *service) ready() error {
	now := s.writer.Epoch()
	if now == nil {
		return errRecovering
	}
	return errors.Join(now.Ready(), context.Cause(s.isolation.Serving()))
}
