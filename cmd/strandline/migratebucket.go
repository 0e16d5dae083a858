package main

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/service/node"
)

func (a *app) migrateBucketCommand() *cobra.Command {
	var (
		backend backendFlags
		checks  proving
		to      string
	)
	cmd := &cobra.Command{
		Use:   "migrate-bucket",
		Short: "Move the local directory bucket to S3",
		Long: "Stop every process first. The command renames the bucket's directory to NAME.migrated, copies its objects to an empty " +
			"bucket or prefix, and verifies each copy. It deletes nothing, and running it again resumes it.\n\n" +
			"Afterwards, pass the new --store to every command. Positions and the catalog do not change.",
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
			done, err := node.MigrateBucket(cmd.Context(), cfg, to)
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(done)
			}
			location := fmt.Sprintf("--store 'standard=%s'", to)
			if backend.dir == "" && backend.catalog == "" {
				location = "--dir " + node.DefaultDir() + " " + location
			}
			_, err = fmt.Fprintf(a.out, "Migration complete: copied %s (%s).\nFrom now on, pass %s\nOnce strandline fsck passes, delete %s.\n",
				countOf(done.Objects, "object"), bytesText(done.Bytes), location, done.Previous)
			return err
		},
	}
	backend.register(cmd.Flags())
	checks.register(cmd.Flags())
	cmd.Flags().StringVar(&to, "to", "", "the new bucket, as an s3:// or minio:// URL")
	return cmd
}
