package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/undelete"
	"github.com/strandline/strandline/segment"
)

type undeleteFlags struct {
	topic, stream, prefix string
	as                    string
	includePurged         bool
	bootstrap, properties string
	snapshot              snapshotFlags
	client                clientFlags
}

func (a *recoverCommands) backupUndeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "undelete URL", Short: "Bring a topic, a stream or a prefix from a backup into the running deployment",
		Long: "A topic returns with its offsets, configs and groups' offsets. A stream's rows get new positions. " +
			"First stop its producers and consumers, or choose a new name with --as. A name that has other data is refused, and so are rows that the deployment has purged. " +
			"With --prefix, the other streams are still restored, and the exit code is 1. " +
			"After an interruption, run the same command again. Exit code 3 after a finished copy means that it may lack rows, or have deleted ones.\n\n" +
			"The command only reads the backup, and opens no port. It needs a token with append, read and admin. " +
			"For a topic, a Kafka user with All on the topic and Read on its groups also works, but the check for purges needs --server and a token with read.",
		Args: cobra.ExactArgs(1),
	}
	var f undeleteFlags
	fs := cmd.Flags()
	fs.StringVar(&f.topic, "topic", "", "Kafka topic to restore")
	fs.StringVar(&f.stream, "stream", "", "stream to restore")
	fs.StringVar(&f.prefix, "prefix", "", "restore all streams whose name starts with this")
	fs.StringVar(&f.as, "as", "", "name of the copy, or with --prefix the new prefix (default: the original)")
	fs.BoolVar(&f.includePurged, "include-purged", false, "also restore rows that the deployment has purged, or may have, and rows that an erasure could not search")
	fs.StringVar(&f.bootstrap, "bootstrap-server", "", "with --topic, the deployment's Kafka address as HOST:PORT")
	fs.StringVar(&f.properties, "command-config", "", "with --topic, a Kafka client properties file with TLS or SASL settings; --bootstrap-server overrides its bootstrap.servers")
	f.snapshot.register(fs)
	f.client.register(fs, "http://"+defaultHTTP, writersHelp)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.runUndelete(cmd, args[0], &f) }
	return cmd
}

type undeleteFunc func(context.Context, undelete.Options) (*undelete.Result, error)

// undeleter checks the flags, and finds the writers.
func (a *recoverCommands) undeleter(cmd *cobra.Command, f *undeleteFlags) (undeleteFunc, error) {
	name := cmp.Or(f.topic, f.stream, f.prefix)
	if name == "" || name != f.topic+f.stream+f.prefix {
		return nil, usage("set one of --topic NAME, --stream NAME and --prefix PREFIX")
	}
	if err := a.findWriters(cmd.Context(), &f.client, 0); err != nil {
		return nil, err
	}
	target, err := a.newClient(f.client.server, &f.client.caller)
	if err != nil {
		return nil, err
	}
	if f.topic != "" {
		return f.topicUndeleter(target)
	}
	if a.typed(cmd, "bootstrap-server") || a.typed(cmd, "command-config") {
		return nil, usage("--bootstrap-server and --command-config apply to --topic; with --stream or --prefix, use --server")
	}
	if err := cmp.Or(segment.CheckStream(name), segment.CheckStream(cmp.Or(f.as, name))); err != nil {
		return nil, usage("%w", err)
	}
	restore := undelete.Stream
	if f.prefix != "" {
		restore = undelete.Prefix
	}
	return func(ctx context.Context, o undelete.Options) (*undelete.Result, error) {
		result, err := restore(ctx, target, o)
		if errors.Is(err, undelete.ErrPartition) {
			return nil, usage("%w", err)
		}
		return result, asked(err)
	}, nil
}

func (f *undeleteFlags) topicUndeleter(api *client.Client) (undeleteFunc, error) {
	if err := cmp.Or(topic.DefaultPrefix.CheckName(f.topic), topic.DefaultPrefix.CheckName(cmp.Or(f.as, f.topic))); err != nil {
		return nil, usage("%w", err)
	}
	target, err := f.kafkaTarget()
	return func(ctx context.Context, o undelete.Options) (*undelete.Result, error) {
		result, err := undelete.Topic(ctx, target, api, o)
		return result, importExit(err)
	}, err
}

func (f *undeleteFlags) kafkaTarget() (conn kafkaclient.Connection, err error) {
	if f.bootstrap == "" && f.properties == "" {
		return conn, usage("--topic needs the deployment's Kafka listener: set --bootstrap-server HOST:PORT, or --command-config FILE")
	}
	if f.bootstrap == "" {
		return loadClientProperties("--command-config", f.properties)
	}
	address := kafkaclient.Properties{"bootstrap.servers": f.bootstrap}
	if conn, err = kafkaclient.NewConnection(address); err != nil {
		return conn, usage("--bootstrap-server %q: use HOST:PORT", f.bootstrap)
	}
	if f.properties == "" {
		conn.FileFlag = "--command-config"
		return conn, nil
	}
	if conn, err = kafkaclient.LoadWith(f.properties, address); err != nil {
		return conn, usage("--command-config: %w", err)
	}
	return conn, nil
}

func (a *recoverCommands) runUndelete(cmd *cobra.Command, url string, f *undeleteFlags) error {
	restore, err := a.undeleter(cmd, f)
	if err != nil {
		return err
	}
	o := undelete.Options{Name: cmp.Or(f.topic, f.stream, f.prefix), As: f.as, IncludePurged: f.includePurged}
	if o.Choice, err = a.snapshotChoice(&f.snapshot); err != nil {
		return err
	}
	if o.Logger, err = a.loggerFrom(slog.LevelWarn); err != nil {
		return err
	}
	// Events are text on stderr, so that stdout has only the result.
	progress := newImportOutput(&app{streams: streams{out: a.err, err: a.err}})
	if f.topic == "" {
		progress.unit = "row"
	}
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
		return undeleteVerdict(result)
	})
}

// undeleteVerdict returns an error unless the copy is complete and verified.
func undeleteVerdict(r *undelete.Result) error {
	var refused error
	if r.Streams != nil && len(r.Streams.Refused) > 0 {
		refused = fmt.Errorf("could not restore %s; the output lists each with its next step", countOf(len(r.Streams.Refused), "stream"))
	}
	if len(r.Doubts) == 0 {
		return refused
	}
	doubted := fmt.Errorf("the copy is finished, but not verified: %s", strings.Join(r.Doubts, "; also, "))
	return &exitError{code: exitDamage, err: errors.Join(doubted, refused)}
}

func printUndeletedStreams(w io.Writer, r *undelete.Result, from string) {
	fmt.Fprintf(w, "Restored %s with the prefix %s from %s: %s, at new positions.\n", countOf(r.Streams.Restored, "stream"), printable.Name(r.As), from, countOf(r.Rows, "row"))
	if r.Streams.Unchanged > 0 {
		fmt.Fprintf(w, "Skipped %s whose rows were not deleted.\n", countOf(r.Streams.Unchanged, "stream"))
	}
	for _, refusal := range r.Streams.Refused {
		fmt.Fprintf(w, "Did not restore %s: %s\n", printable.Name(refusal.Stream), printable.Text(refusal.Reason))
	}
}

func (a *recoverCommands) printUndeleted(r *undelete.Result) error {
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
	case r.Streams != nil:
		printUndeletedStreams(w, r, from)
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
