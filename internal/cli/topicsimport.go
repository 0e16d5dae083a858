package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// importHeap keeps the process under 256 MiB.
const importHeap memlimit.Heap = 180 << 20

type importFlags struct {
	set, reset                    []string
	from, to                      string
	finish, abandon, dryRun, acls bool
	verify                        bool
}

func (a *kafkaCommands) topicsImport() *cobra.Command {
	cmd := &cobra.Command{
		Use: "import [TOPIC...]", Short: "Copy topics from a Kafka cluster, and keep every offset",
		Long: "Copies the named topics, or all but Kafka's own, with their configs, and follows the source until you stop it. " +
			"It never writes to the source, and a new run continues where the last one stopped. " +
			"Consumers can read a topic during its import, but producers are refused. " +
			"To switch, stop the topics' producers and consumers, and run the command with --finish.\n\n" +
			"In the source, the user needs Read and DescribeConfigs on the topics, and Describe on the cluster and all groups. " +
			"In the target, it needs a token with append, read and admin, or All on the topics and Read on their groups. " +
			"With --acls, it needs the superuser's token there, or Alter on the cluster.",
		Args: cobra.ArbitraryArgs,
	}
	var f importFlags
	fs := cmd.Flags()
	fs.StringVar(&f.from, "from", "", "Kafka client properties file for the source cluster")
	fs.StringVar(&f.to, "to", "", "Kafka client properties file for Strandline")
	fs.BoolVar(&f.finish, "finish", false, "copy the rest, verify it, copy the groups' offsets, and open the topics for writing; refuses topics that are in use in the source")
	fs.BoolVar(&f.verify, "verify", false, "compare imported topics with the source in full, and list the offsets that differ, without changing anything")
	fs.BoolVar(&f.abandon, "abandon", false, "permanently end the import of the named topics, keep what was copied, and open them for writing")
	fs.BoolVar(&f.dryRun, "dry-run", false, "show what would be copied and what would stop the copy, without changing anything")
	fs.BoolVar(&f.acls, "acls", false, "also copy the current ACLs, and list the users that need passwords")
	fs.StringArrayVar(&f.set, "set", nil, "override a config of the source, as NAME=VALUE or TOPIC:NAME=VALUE; can be repeated, and every run needs it")
	fs.StringArrayVar(&f.reset, "reset", nil, "use Strandline's default for a config, as NAME or TOPIC:NAME; can be repeated, and every run needs it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := f.options(args)
		if err != nil {
			return err
		}
		return importExit(a.runImport(cmd.Context(), f, o))
	}
	return cmd
}

func (f importFlags) options(topics []string) (o importer.Options, err error) {
	switch {
	case f.abandon && (f.finish || f.acls || f.dryRun):
		return o, usage("--abandon cannot be combined with --finish, --acls or --dry-run")
	case f.verify && (f.finish || f.abandon || f.acls || f.dryRun):
		return o, usage("--verify cannot be combined with --finish, --abandon, --acls or --dry-run")
	case f.abandon && len(topics) == 0:
		return o, usage("--abandon needs the names of the topics; see strandline topics list")
	case (f.abandon || f.verify) && len(f.set)+len(f.reset) > 0:
		return o, usage("--abandon and --verify change no config; leave out --set and --reset")
	}
	o = importer.Options{Topics: topics, ACLs: f.acls}
	o.Overrides, err = importer.ParseOverrides(f.set, f.reset)
	if err != nil {
		return o, usage("%w", err)
	}
	if !f.abandon {
		if o.Source, err = loadClientProperties("--from", f.from); err != nil {
			return o, err
		}
	}
	o.Target, err = loadClientProperties("--to", f.to)
	return o, err
}

func loadClientProperties(flag, path string) (kafkaclient.Connection, error) {
	if path == "" {
		return kafkaclient.Connection{}, usage("%s is required: name a Kafka client properties file with at least bootstrap.servers=HOST:PORT", flag)
	}
	conn, err := kafkaclient.Load(path)
	if err != nil {
		return conn, usage("%s: %w", flag, err)
	}
	return conn, nil
}

func (a *kafkaCommands) runImport(ctx context.Context, f importFlags, o importer.Options) error {
	a.limitImportMemory()
	out := newImportOutput(a.app)
	defer out.clearProgress()
	o.Report = out.print
	switch {
	case f.abandon:
		return importer.Abandon(ctx, o)
	case f.verify:
		return importer.Verify(ctx, o)
	case f.dryRun:
		return a.previewImport(ctx, o, f.finish)
	case f.finish:
		return importer.Finish(ctx, o)
	}
	return importer.Follow(ctx, o)
}

// limitImportMemory keeps GOMEMLIMIT, and a container's lower limit.
func (a *kafkaCommands) limitImportMemory() {
	if !a.maySetMemoryLimit() {
		return
	}
	if current := memlimit.Current(); current == 0 || current > importHeap {
		importHeap.Apply()
	}
}

func importExit(err error) error {
	switch {
	case errors.Is(err, importer.ErrUsage):
		return &exitError{code: exitUsage, err: err}
	case importer.Temporary(err):
		return &exitError{code: exitUnavailable, err: err}
	}
	return err
}
