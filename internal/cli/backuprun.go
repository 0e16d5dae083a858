package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
)

type backupRunFlags struct {
	source        node.Config
	to            string
	every         time.Duration
	metricsListen string
	allowRemote   bool
	access        accessFlags
}

func (a *recoverCommands) backupRunCommand() *cobra.Command {
	var f backupRunFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Copy snapshots of a running deployment to another store",
		Long: "Takes one snapshot and exits, or one at each --every. It copies only what the destination lacks, so an interrupted run resumes. " +
			"It only reads the source, uses no catalog, and deletes nothing; see strandline backup prune. " +
			"Each snapshot is checked as by backup verify.\n\n" +
			"Exit code 3 means that the snapshot was saved, but is incomplete or has objects that are corrupt in the source.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runBackup(cmd.Context(), &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.source.Dir, "dir", "", "data directory whose bucket/ is the source (default: strandline-data, unless --store is set)")
	flags.StringArrayVar(&f.source.Stores, "store", nil, "the source's buckets, as CLASS=URL[,URL…]; repeat for each class")
	flags.StringVar(&f.to, "to", "", "the destination, which is empty or has this deployment's backup: "+node.StoreURLs)
	flags.DurationVar(&f.every, "every", 0, "keep running, start a snapshot at this interval (at least 1s), and retry failures")
	flags.StringVar(&f.metricsListen, "metrics-listen", "", "with --every, serve /metrics and /healthz at this HOST:PORT")
	flags.BoolVar(&f.allowRemote, "allow-remote", false, "allow a non-loopback --metrics-listen without authentication and TLS")
	f.access.registerGuards(flags)
	return cmd
}

func (f *backupRunFlags) validate() error {
	_, _, addressErr := net.SplitHostPort(f.metricsListen)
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
	}
	if err := f.access.exposed("--metrics-listen", f.metricsListen); err != nil && !f.allowRemote {
		return usage("%w", err)
	}
	if err := f.access.validate(); err != nil {
		return usage("%w", err)
	}
	return nil
}

// openWhenReachable waits for the end of an outage if --every is set. The caller closes the node.
func (f *backupRunFlags) openWhenReachable(ctx context.Context, log *slog.Logger) (n *node.Node, opts backup.RunOptions, err error) {
	err = context.Canceled // if no attempt starts
	poll := wakeup.Poll{AtOnce: true, Every: min(f.every, time.Minute), Logger: log, Warning: "a bucket is unreachable, and the backup waits for it"}
	poll.Run(ctx, func(ctx context.Context) error {
		n = &node.Node{Logger: log}
		opts, err = f.open(ctx, n)
		if err != nil {
			err = errors.Join(err, n.Close())
		}
		if f.every > 0 && errors.Is(err, objstore.ErrUnavailable) {
			return err
		}
		return wakeup.ErrStop
	})
	return n, opts, err
}

// open adds the source and the destination to n, which closes them.
func (f *backupRunFlags) open(ctx context.Context, n *node.Node) (opts backup.RunOptions, _ error) {
	if len(f.source.Stores) == 0 {
		if err := f.source.Complete(); err != nil {
			return opts, err
		}
	}
	specs, err := node.ParseStores(f.source.Stores)
	if err != nil {
		return opts, err
	}
	if err := n.OpenBuckets(ctx, specs, node.ModeRead); err != nil {
		return opts, fmt.Errorf("open the source: %w; check --store or --dir", err)
	}
	if err := backup.CheckDirectory(f.to); err != nil {
		return opts, err
	}
	const class = "backup"
	vault := &node.Node{Logger: n.Logger}
	n.OnClose(vault.Close)
	err = vault.OpenBuckets(ctx, []node.ClassSpec{{Class: class, URLs: []string{f.to}}}, node.ModeCreate)
	if err != nil && exitCode(err) == exitUsage {
		return opts, usage("%s", strings.ReplaceAll(err.Error(), "--store", "--to"))
	}
	if err != nil {
		return opts, fmt.Errorf("open the destination: %w; check --to", err)
	}
	vault.RestrictBuckets()
	return backup.RunOptions{Source: n.Classes, To: vault.Classes[class].First()}, nil
}

func (a *recoverCommands) runBackup(ctx context.Context, f *backupRunFlags) (err error) {
	if err := f.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	defer a.limitBatchMemory()()
	t := &tier{Node: &node.Node{}}
	defer func() { err = closing(err, t) }()
	var running atomic.Pointer[runningBackup]
	if f.metricsListen != "" {
		if err := a.serveBackupMetrics(ctx, t, f, backupSources(&running), log); err != nil {
			return err
		}
	}
	buckets, opts, err := f.openWhenReachable(ctx, log)
	if err != nil {
		return err
	}
	t.OnClose(buckets.Close)
	opts.Log, opts.Progress = log, a.backupRunProgress(f, log)
	runner, err := backup.NewRunner(opts)
	if err != nil {
		return err
	}
	if f.every == 0 {
		return a.backUpOnce(ctx, runner)
	}
	running.Store(&runningBackup{runner, append(buckets.Stores(), opts.To)})
	surviveHangups()
	return runner.Every(ctx, f.every, func(m *backup.Manifest) {
		if err := a.printSavedSnapshot(m); err != nil {
			log.Warn("the snapshot was saved, but printing it failed", "snapshot", m.ID, "error", err)
		}
	})
}

func (a *recoverCommands) backupRunProgress(f *backupRunFlags, log *slog.Logger) func(objcopy.Progress) {
	if f.every > 0 {
		return func(p objcopy.Progress) { log.Info("copying", "progress", p.String()) }
	}
	return func(p objcopy.Progress) { fmt.Fprintf(a.err, "Copied %s\n", p) }
}

func (a *recoverCommands) backUpOnce(ctx context.Context, runner *backup.Runner) error {
	m, err := runner.Round(ctx)
	if err != nil {
		if exitCode(err) == exitDamage { // here that code promises a snapshot
			return &exitError{code: exitFailed, err: err}
		}
		return err
	}
	if err := a.printSavedSnapshot(m); err != nil || len(m.Damaged) == 0 && m.Incomplete == "" {
		return err
	}
	return &exitError{code: exitDamage}
}

func (a *recoverCommands) printSavedSnapshot(m *backup.Manifest) error {
	if a.json {
		return json.NewEncoder(a.jsonOut()).Encode(m.Summary()) // one line per snapshot
	}
	for _, damage := range m.Damaged {
		outcome := "The snapshot has no valid copy of it."
		if damage.Replaced {
			outcome = "The snapshot has an earlier copy."
		}
		fmt.Fprintf(a.out, "%s is corrupt. %s Cause: %s\n", damage.Key, outcome, printable.Text(damage.Reason))
	}
	if m.Incomplete != "" {
		fmt.Fprintf(a.out, "The snapshot is incomplete: %s. Run strandline fsck on the source.\n", printable.Text(m.Incomplete))
	}
	fmt.Fprint(a.out, completenessText(m.Moment()))
	_, err := fmt.Fprintf(a.out, "Saved snapshot %s, finished at %s: %s (%s). Copied %s (%s).\n", m.ID, finishedText(m.Finished),
		countOf(len(m.Objects), "object"), bytesText(m.Bytes()), countOf(m.CopiedObjects, "object"), bytesText(m.CopiedBytes))
	return err
}
