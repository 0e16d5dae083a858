package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/telemetry"
	"github.com/strandline/strandline/objstore"
)

type runningBackup struct {
	runner *backup.Runner
	stores []*objstore.Store
}

// backupSources reports no snapshot until the buckets are open.
func backupSources(running *atomic.Pointer[runningBackup]) telemetry.Sources {
	return telemetry.Sources{
		Ready: func() error { return nil },
		Stores: func() []*objstore.Store {
			if b := running.Load(); b != nil {
				return b.stores
			}
			return nil
		},
		Backup: func() telemetry.BackupStats {
			b := running.Load()
			if b == nil {
				return telemetry.BackupStats{}
			}
			s := b.runner.Stats()
			return telemetry.BackupStats{
				Succeeded: s.Succeeded, Failed: s.Failed, CopiedObjects: s.CopiedObjects, CopiedBytes: s.CopiedBytes,
				Began: s.Intact.Began, Objects: s.Newest.Objects, Damaged: len(s.Newest.Damaged), Bytes: s.Newest.Bytes,
				CompleteAsOf: s.Intact.CompleteAsOf,
				LastPrune:    s.LastPrune,
			}
		},
	}
}

// serveBackupMetrics serves until t is closed. Its probes succeed while rounds fail, so that the age of the snapshot is still scraped.
func (a *recoverCommands) serveBackupMetrics(ctx context.Context, t *tier, f *backupRunFlags, sources telemetry.Sources, log *slog.Logger) error {
	watch := telemetryFlags{interval: telemetry.DefaultInterval}
	if err := watch.start(ctx, telemetry.Backup, t, log); err != nil {
		return err
	}
	open, err := f.access.open(reach{addresses: []string{f.metricsListen}, remote: f.allowRemote}, log)
	if err != nil {
		return err
	}
	t.OnClose(open.Close)
	listener, err := net.Listen("tcp", f.metricsListen)
	if err != nil {
		return fmt.Errorf("serve metrics: %w; use another --metrics-listen", err)
	}
	t.watch.Watch(sources)
	t.watch.SetAddress(withHostName(listener.Addr().String()))
	metrics, scheme := t.watch.Metrics(), "http"
	if open.tokens != nil {
		metrics = open.tokens.Guard(access.Read, metrics)
	}
	if config := open.httpTLS(); config != nil {
		listener, scheme = tls.NewListener(listener, config), "https"
	}
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", metrics)
	for _, probe := range []string{"GET /healthz", "GET /readyz"} {
		routes.HandleFunc(probe, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	}
	server := open.newHTTPServer(routes, log)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("metrics are no longer served; restart the backup", "error", err)
		}
	}()
	t.OnClose(func() error {
		err := server.Close()
		<-stopped
		return err
	})
	a.sayListening(scheme, listener.Addr())
	return nil
}
