package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/settings"
)

// streams are the process's ends; tests pass buffers.
type streams struct {
	in  io.Reader
	out io.Writer
	err io.Writer
}

// app is what every subcommand shares.
type app struct {
	streams
	args     []string // the command line
	json     bool
	logLevel string
	config   string
	set      *settings.Set // once the flags have their values
	checks   checks
	dryRun   bool // the command has --dry-run, and it is set
	// settingsFault is what is wrong with environment and file; only config goes on with it.
	settingsFault error

	defaultServer    bool         // see chooseServer
	unusableServer   string       // see chooseServer
	writersIn        *node.Config // see chooseServer
	warnedOverQuota  atomic.Bool
	warnedIncomplete atomic.Bool
	warnedLonger     atomic.Bool
	warnedNoSeverity atomic.Bool
	warnedUncertain  atomic.Bool
	hint             *topicHint // may be nil

	// asOf is the moment of a read without the catalog, or empty.
	asOf string

	opening atomic.Pointer[node.Opening] // of the latest node; see explainTimeout
}

// run executes one command line and returns the exit code of design 05.
func run(ctx context.Context, args []string, s streams) int {
	out := &checkedOutput{to: s.out}
	s.out = out
	a := &app{streams: s, args: args}
	root := a.root()
	root.SetArgs(args)
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	cmd, err := root.ExecuteContextC(ctx)
	err = a.explainDefaultServer(interrupted(ctx, err))
	// A signal is how a server ends, which must not fail because its terminal had gone away.
	if ctx.Err() == nil {
		err = firstOf(err, out.check())
	}
	if err == nil {
		return exitOK
	}
	var silent *exitError
	if !errors.As(err, &silent) || silent.err != nil {
		fmt.Fprintf(s.err, "strandline: %s\n", printable.Text(adviceFor(cmd, a.explainTimeout(err).Error())+permissionAdvice(err)+a.noCatalogAdvice(cmd, err)))
	}
	return exitCode(err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "strandline",
		Short: "A shared log tier on object storage",
		Long: "Strandline appends rows durably to a local log, uploads them to an S3-compatible bucket, compacts them, and removes " +
			"deleted data from storage.",
		SilenceUsage: true, SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			err := a.prepare(cmd, args)
			a.hint = a.newTopicHint(cmd, args)
			a.dryRun, _ = cmd.Flags().GetBool("dry-run") // most commands have no such flag
			return err
		},
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		Version:           buildVersion(),
		Args:              usageArgs(cobra.NoArgs),
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetHelpFunc(a.printHelp)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
			return unknownCommand(cmd, cmd.Flags().Arg(0))
		}
		if refusal := refuseReadSource(cmd, err); refusal != nil {
			return refusal
		}
		return usage("%w; see %s --help", settings.FlagError(err), cmd.CommandPath())
	})
	f := root.PersistentFlags()
	f.BoolVar(&a.json, "json", false, "print JSON; errors remain plain text on stderr")
	f.StringVar(&a.config, "config", "", "YAML settings file; flags and STRANDLINE_* variables override it")
	f.StringVar(&a.logLevel, "log-level", "info", "log level: debug, info, warn or error")
	servers, rows, kafka, deletes := &serverCommands{a}, &rowCommands{a}, &kafkaCommands{a}, &deleteCommands{a}
	configure, diagnose, recovery, bench := &configureCommands{a}, &diagnoseCommands{a}, &recoverCommands{a}, &benchCommands{a}
	addGroup(root, "Run servers", servers.upCommand(), servers.writerCommand(), servers.auditorCommand(), servers.readerCommand(), servers.cacheCommand())
	addGroup(root, "Write and read", rows.appendCommand(), rows.catCommand(), rows.tailCommand(), rows.scanCommand(), rows.exportCommand(), rows.streamsCommand(), kafka.topicsCommand(), kafka.groupsCommand(), kafka.transactionsCommand(), rows.consumeCommand(), rows.cursorsCommand(), rows.consumersCommand())
	addGroup(root, "Delete data", deletes.retentionCommand(), deletes.trimCommand(), deletes.rmCommand(), deletes.eraseCommand(), deletes.receiptsCommand())
	addGroup(root, "Configure", configure.topologyCommand(), configure.mirrorCommand(), configure.minAckCommand(), configure.catalogFailoverCommand(), configure.upgradeCommand(), configure.graceCommand(), configure.migrateBucketCommand(), configure.configCommand(), configure.tokenCommand(), configure.completionCommand())
	addGroup(root, "Monitor and diagnose", diagnose.statusCommand(), diagnose.duCommand(), diagnose.eventsCommand(), diagnose.readyCommand(), diagnose.doctorCommand(), diagnose.fsckCommand(), diagnose.explainCommand(), diagnose.inspectCommand())
	addGroup(root, "Recover", recovery.backupCommand(), recovery.rebuildCommand(), recovery.quarantineCommand(), recovery.salvageCommand(), recovery.acceptLossCommand())
	addGroup(root, "Test and benchmark", bench.driveCommand(), bench.benchCommand())
	strictArgs(root)
	return root
}

// prepare runs before every command. Shell completion must work even with invalid settings.
func (a *app) prepare(cmd *cobra.Command, args []string) error {
	switch cmd.Name() {
	case completionName:
		return nil
	case cobra.ShellCompRequestCmd:
		return completeFlagValues(cmd.Root())
	}
	if err := a.configure(cmd, args); err != nil {
		return err
	}
	return a.reviewInput(cmd, args)
}

// strictArgs gives wrong arguments of any subcommand the exit code of wrong usage.
func strictArgs(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		sub.Args = usageArgs(sub.Args)
		strictArgs(sub)
	}
}

// usageArgs gives wrong arguments the exit code of wrong usage.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check == nil {
			return nil
		}
		err := check(cmd, args)
		switch {
		case err == nil:
			return nil
		case cmd.HasSubCommands() && len(args) > 0:
			return unknownCommand(cmd, args[0])
		default:
			return usage("%w; usage: %s", err, cmd.UseLine())
		}
	}
}

// logger writes text to a terminal and JSON elsewhere.
func (a *app) logger() (*slog.Logger, error) { return a.loggerFrom(slog.LevelDebug) }

// loggerFrom is logger without what is below least.
func (a *app) loggerFrom(least slog.Level) (*slog.Logger, error) {
	return a.newLogger(least, isTerminal(a.err))
}

func (a *app) newLogger(least slog.Level, asText bool) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(a.logLevel)); err != nil {
		return nil, usage("--log-level %q: use debug, info, warn or error", a.logLevel)
	}
	opts := &slog.HandlerOptions{Level: max(level, least), ReplaceAttr: a.explainLogged}
	if asText {
		return slog.New(slog.NewTextHandler(a.err, opts)), nil
	}
	opts.ReplaceAttr = func(groups []string, attr slog.Attr) slog.Attr {
		return durationsInWords(groups, a.explainLogged(groups, attr))
	}
	return slog.New(slog.NewJSONHandler(a.err, opts)), nil
}

// durationsInWords writes 1.5s where JSON would have a number of nanoseconds: as text has it, and
// as every flag takes it.
func durationsInWords(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}

// parentCommand adds subcommands to cmd, which prints its help when it is run without one.
func parentCommand(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	cmd.Args, cmd.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(subcommands...)
	return cmd
}
