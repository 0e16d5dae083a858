package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/protocol/importer/undelete"
	"github.com/strandline/strandline/internal/protocol/kafkaclient"
	"github.com/strandline/strandline/internal/service/backup"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

type undeleteFlags struct {
	topic, stream, as     string
	bootstrap, properties string
	snapshot              snapshotFlags
	client                clientFlags
}

func (a *app) backupUndeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "undelete URL", Short: "Bring one topic or stream from a backup into the running deployment",
		Long: "A topic returns with its offsets, configs and groups' offsets. A stream's rows get new positions. " +
			"First stop its producers and consumers, or choose a new name with --as. A name that has other data is refused. " +
			"After an interruption, run the same command again. Exit code 3 after a finished copy means that it may lack rows, or have deleted ones.\n\n" +
			"The command only reads the backup, and opens no port. It needs a token with append, read and admin. " +
			"For a topic, a Kafka user with All on the topic and Read on its groups also works.",
		Args: cobra.ExactArgs(1),
	}
	var f undeleteFlags
	fs := cmd.Flags()
	fs.StringVar(&f.topic, "topic", "", "Kafka topic to restore")
	fs.StringVar(&f.stream, "stream", "", "stream to restore")
	fs.StringVar(&f.as, "as", "", "name of the copy (default: the original name)")
	fs.StringVar(&f.bootstrap, "bootstrap-server", "", "with --topic, the deployment's Kafka address as HOST:PORT")
	fs.StringVar(&f.properties, "command-config", "", "with --topic, a Kafka client properties file with bootstrap.servers and any TLS or SASL settings")
	f.snapshot.register(fs)
	f.client.register(fs, "http://127.0.0.1:8420", "with --stream, comma-separated writer URLs")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.runUndelete(cmd, args[0], &f) }
	return cmd
}

type undeleteFunc func(context.Context, undelete.Options) (*undelete.Result, error)

// undeleter checks the flags, and makes no request.
func (a *app) undeleter(cmd *cobra.Command, f *undeleteFlags) (undeleteFunc, error) {
	switch {
	case (f.topic == "") == (f.stream == ""):
		return nil, usage("set either --topic NAME or --stream NAME")
	case f.topic != "":
		return f.topicUndeleter()
	case a.typed(cmd, "bootstrap-server") || a.typed(cmd, "command-config"):
		return nil, usage("--bootstrap-server and --command-config apply to --topic; with --stream, use --server")
	}
	if err := cmp.Or(segment.CheckStream(f.stream), segment.CheckStream(cmp.Or(f.as, f.stream))); err != nil {
		return nil, usage("%w", err)
	}
	target, err := a.newClient(f.client.server, &f.client.caller)
	return func(ctx context.Context, o undelete.Options) (*undelete.Result, error) {
		result, err := undelete.Stream(ctx, target, o)
		if errors.Is(err, undelete.ErrPartition) {
			return nil, usage("%w", err)
		}
		return result, asked(err)
	}, err
}

func (f *undeleteFlags) topicUndeleter() (undeleteFunc, error) {
	if err := cmp.Or(topic.DefaultPrefix.CheckName(f.topic), topic.DefaultPrefix.CheckName(cmp.Or(f.as, f.topic))); err != nil {
		return nil, usage("%w", err)
	}
	target, err := f.kafkaTarget()
	return func(ctx context.Context, o undelete.Options) (*undelete.Result, error) {
		result, err := undelete.Topic(ctx, target, o)
		return result, importExit(err)
	}, err
}

func (f *undeleteFlags) kafkaTarget() (conn kafkaclient.Connection, err error) {
	if f.bootstrap == "" && f.properties == "" {
		return conn, usage("--topic needs the deployment's Kafka listener: set --bootstrap-server HOST:PORT, or --command-config FILE")
	}
	if f.properties != "" {
		conn, err = loadClientProperties("--command-config", f.properties)
	}
	if err != nil || f.bootstrap == "" {
		return conn, err
	}
	given, err := kafkaclient.NewConnection(kafkaclient.Properties{"bootstrap.servers": f.bootstrap})
	if err != nil {
		return conn, usage("--bootstrap-server %q: use HOST:PORT", f.bootstrap)
	}
	conn.Servers = given.Servers
	return conn, nil
}

func (a *app) runUndelete(cmd *cobra.Command, url string, f *undeleteFlags) error {
	restore, err := a.undeleter(cmd, f)
	if err != nil {
		return err
	}
	o := undelete.Options{Name: cmp.Or(f.topic, f.stream), As: f.as}
	if o.Choice, err = a.snapshotChoice(&f.snapshot); err != nil {
		return err
	}
	if o.Logger, err = a.loggerFrom(slog.LevelWarn); err != nil {
		return err
	}
	// Events are text on stderr, so that stdout has only the result.
	progress := newImportOutput(&app{streams: streams{out: a.err, err: a.err}})
	o.Report = progress.print
	return a.withBackup(cmd.Context(), url, node.ModeRead, func(d *backup.Destination) error {
		o.Backup = d
		result, err := restore(cmd.Context(), o)
		progress.clearProgress()
		if err != nil {
			return err
		}
		if err := a.printUndeleted(result); err != nil {
			return err
		}
		if len(result.Doubts) > 0 {
			return &exitError{code: exitDamage, err: fmt.Errorf("the copy is finished, but not verified: %s", strings.Join(result.Doubts, "; also, "))}
		}
		return nil
	})
}

func (a *app) printUndeleted(r *undelete.Result) error {
	if a.json {
		return json.NewEncoder(a.jsonOut()).Encode(r)
	}
	w := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	from := "snapshot " + printable.Name(r.Snapshot)
	if !r.Time.IsZero() {
		from += ", as of " + r.Time.UTC().Format(time.RFC3339)
	}
	switch name := printable.Name(r.As); {
	case r.AlreadyRestored:
		fmt.Fprintf(w, "%s is already restored from %s. Nothing was copied; for another copy, use --as.\n", name, from)
	case len(r.Partitions) == 0:
		fmt.Fprintf(w, "Restored stream %s from %s: %s, at new positions.\n", name, from, countOf(r.Rows, "row"))
	default:
		fmt.Fprintf(w, "Restored topic %s from %s.\nPARTITION\tRESTORED OFFSETS\tNEXT OFFSET\n", name, from)
	}
	for _, p := range r.Partitions {
		restored := "none"
		if p.Start < p.End {
			restored = fmt.Sprintf("%d to %d", p.Start, p.End-1)
		}
		fmt.Fprintf(w, "%d\t%s\t%d\n", p.Partition, restored, p.Next)
	}
	if len(r.Groups) > 0 {
		fmt.Fprintf(w, "Restored the offsets of %s: %s.\n", countOf(len(r.Groups), "group"), printable.Name(strings.Join(r.Groups, ", ")))
	}
	if r.OffsetGap > 0 {
		fmt.Fprintf(w, "New records follow a gap of %d offsets, so that no offset from after the snapshot is reused.\n%s\n", r.OffsetGap, topic.GapAdvice)
	}
	return w.Flush()
}
