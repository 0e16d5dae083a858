package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/backup"
	"github.com/strandline/strandline/internal/service/memlimit"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/storage/objcopy"
)

type backupRunFlags struct {
	source        node.Config
	to            string
	every         time.Duration
	metricsListen string
	allowRemote   bool
}

func (a *app) backupRunCommand() *cobra.Command {
	var f backupRunFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Copy snapshots of a running deployment to another store",
		Long: "Takes one snapshot and exits, or one at each --every. It copies only what the destination lacks, so an interrupted run resumes. " +
			"It only reads the source, uses no catalog, and deletes nothing; see strandline backup prune.\n\n" +
			"Exit code 3 means that the snapshot was saved, but the listed objects are corrupt in the source.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runBackup(cmd.Context(), &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.source.Dir, "dir", "", "data directory whose bucket/ is the source (default: strandline-data, unless --store is set)")
	flags.StringArrayVar(&f.source.Stores, "store", nil, "the source's buckets, as CLASS=URL[,URL…]; repeat for each class")
	flags.StringVar(&f.to, "to", "", "the destination, which is empty or has this deployment's backup: "+node.StoreURLs)
	flags.DurationVar(&f.every, "every", 0, "keep running, start a snapshot at this interval (at least 1s), and retry failures")
	flags.StringVar(&f.metricsListen, "metrics-listen", "", "with --every, serve /metrics and /healthz at this HOST:PORT")
	flags.BoolVar(&f.allowRemote, "allow-remote", false, "allow a non-loopback --metrics-listen, which has no authentication or TLS")
	return cmd
}

func (f *backupRunFlags) validate() error {
	host, _, addressErr := net.SplitHostPort(f.metricsListen)
	switch {
	case f.to == "":
		return usage("--to is required: %s", node.StoreURLs)
	case f.every != 0 && f.every < time.Second:
		return usage("--every %s: must be at least 1s", f.every)
	case f.metricsListen == "":
		return nil
	case f.every == 0:
		return usage("--metrics-listen needs --every")
	case addressErr != nil:
		return usage("--metrics-listen %q: use HOST:PORT", f.metricsListen)
	case !loopback(host) && !f.allowRemote:
		return usage("--metrics-listen %s is not loopback, and has no authentication; pass --allow-remote to serve it anyway", f.metricsListen)
	}
	return nil
}

// open adds the source and the destination to t, which closes them.
func (f *backupRunFlags) open(ctx context.Context, t *tier) (opts backup.RunOptions, _ error) {
	if len(f.source.Stores) == 0 {
		if err := f.source.Complete(); err != nil {
			return opts, err
		}
	}
	specs, err := node.ParseStores(f.source.Stores)
	if err != nil {
		return opts, err
	}
	if err := t.OpenBuckets(ctx, specs, node.ModeRead); err != nil {
		return opts, fmt.Errorf("open the source: %w; check --store or --dir", err)
	}
	const class = "backup"
	vault := &node.Node{}
	t.OnClose(vault.Close)
	err = vault.OpenBuckets(ctx, []node.ClassSpec{{Class: class, URLs: []string{f.to}}}, node.ModeCreate)
	if err != nil {
		return opts, &exitError{code: exitCode(err), err: errors.New("open the destination: " + strings.ReplaceAll(err.Error(), "--store", "--to"))}
	}
	return backup.RunOptions{Source: t.Classes, To: vault.Classes[class].First()}, nil
}

func (a *app) runBackup(ctx context.Context, f *backupRunFlags) (err error) {
	if err := f.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	if memlimit.Current() == 0 {
		memlimit.Heap(objcopy.HeapLimit).Apply()
	}
	t := &tier{Node: &node.Node{}}
	defer func() { err = closing(err, t) }()
	opts, err := f.open(ctx, t)
	if err != nil {
		return err
	}
	opts.Log, opts.Progress = log, a.backupRunProgress(f, log)
	runner, err := backup.NewRunner(opts)
	if err != nil {
		return err
	}
	if f.every == 0 {
		return a.backUpOnce(ctx, runner)
	}
	if f.metricsListen != "" {
		if err := a.serveBackupMetrics(ctx, t, f.metricsListen, backupSources(t, opts.To, runner), log); err != nil {
			return err
		}
	}
	surviveHangups()
	return runner.Every(ctx, f.every, func(m *backup.Manifest) {
		if err := a.printSavedSnapshot(m); err != nil {
			log.Warn("the snapshot was saved, but printing it failed", "snapshot", m.ID, "error", err)
		}
	})
}

func (a *app) backupRunProgress(f *backupRunFlags, log *slog.Logger) func(objcopy.Progress) {
	if f.every > 0 {
		return func(p objcopy.Progress) { log.Info("copying", "progress", p.String()) }
	}
	return func(p objcopy.Progress) { fmt.Fprintf(a.err, "Copied %s\n", p) }
}

func (a *app) backUpOnce(ctx context.Context, runner *backup.Runner) error {
	m, err := runner.Round(ctx)
	if err != nil {
		if exitCode(err) == exitDamage { // here that code promises a snapshot
			return &exitError{code: exitFailed, err: err}
		}
		return err
	}
	if err := a.printSavedSnapshot(m); err != nil || len(m.Damaged) == 0 {
		return err
	}
	return &exitError{code: exitDamage}
}

func (a *app) printSavedSnapshot(m *backup.Manifest) error {
	if a.json {
		return json.NewEncoder(a.jsonOut()).Encode(m.Summary()) // one line per snapshot
	}
	for _, damage := range m.Damaged {
		outcome := "The snapshot has no valid copy of it."
		if damage.Replaced {
			outcome = "The snapshot has an earlier copy."
		}
		fmt.Fprintf(a.out, "%s is %s. %s\n", damage.Key, printable.Text(damage.Reason), outcome)
	}
	_, err := fmt.Fprintf(a.out, "Saved snapshot %s as of %s: %s (%s). Copied %s (%s).\n", m.ID, m.Began.UTC().Format(time.RFC3339),
		countOf(len(m.Objects), "object"), bytesText(m.Bytes()), countOf(m.CopiedObjects, "object"), bytesText(m.CopiedBytes))
	return err
}
