package cli

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/bucketmove"
	"github.com/strandline/strandline/internal/server/memlimit"
)

func (a *configureCommands) migrateBucketCommand() *cobra.Command {
	var (
		backend      backendFlags
		checks       proving
		to           string
		live, cancel bool
	)
	cmd := &cobra.Command{
		Use:   "migrate-bucket",
		Short: "Move the bucket to another store",
		Long: "With --live, the command copies the first standard bucket to an empty bucket, prefix or directory while the deployment runs. " +
			"It then asks you to stop every process, closes the old bucket and copies the last changes.\n\n" +
			"Without --live, it moves a stopped deployment's directory to S3, and renames the directory to NAME.migrated.\n\n" +
			"It verifies the copies, checks them against the catalog, and deletes nothing from the old bucket. Running it again resumes it. " +
			"Afterwards, pass the new --store to every command. Positions, offsets and the catalog do not change.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			log, err := a.loggerFrom(slog.LevelWarn)
			if err != nil {
				return err
			}
			checks.on(&backend, log, false)
			cfg, err := backend.config()
			if err != nil {
				return err
			}
			if cancel {
				return a.cancelBucketMove(cmd.Context(), cfg)
			}
			if current := memlimit.Current(); current == 0 || current > objcopy.HeapLimit {
				memlimit.Heap(objcopy.HeapLimit).Apply()
				defer cmp.Or(current, math.MaxInt64).Apply()
			}
			move := bucketmove.Directory
			if live {
				move = bucketmove.Live
			}
			notify := func(message string) { _, _ = fmt.Fprintln(a.err, message) }
			done, err := move(cmd.Context(), cfg, to, bucketmove.Options{
				Notify:   notify,
				Progress: func(p objcopy.Progress) { notify("Copied " + p.String()) },
			})
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(done)
			}
			location := "--store '" + strings.Join(bucketmove.StoresAfter(cfg.Stores, to), "' --store '") + "'"
			if backend.dir == "" && backend.catalog == "" {
				location = "--dir " + node.DefaultDir() + " " + location
			}
			_, err = fmt.Fprintf(a.out, "Migration complete: copied %s (%s).\nFrom now on, pass %s\nOnce strandline fsck --deep --allow-garbage passes, delete %s.\n",
				countOf(done.Objects, "object"), bytesText(done.Bytes), location, done.Previous)
			return err
		},
	}
	backend.register(cmd.Flags())
	checks.register(cmd.Flags())
	cmd.Flags().StringVar(&to, "to", "", "the new bucket, as an s3://, minio://, azblob:// or gs:// URL; with --live, also file://")
	cmd.Flags().BoolVar(&live, "live", false, "copy from any store while the deployment runs, and finish once it has stopped")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "reopen the old bucket after an interrupted --live move has closed it")
	return cmd
}

func (a *configureCommands) cancelBucketMove(ctx context.Context, cfg node.Config) error {
	name, err := bucketmove.Cancel(ctx, cfg)
	if err != nil {
		return err
	}
	if a.json {
		return a.printJSON(map[string]string{"bucket": name})
	}
	_, err = fmt.Fprintf(a.out, "%s is open. Stop any migrate-bucket that still runs, and delete its incomplete copy.\n", name)
	return err
}
