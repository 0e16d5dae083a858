package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

// topologyFlags are the knobs of `topology set`.
type topologyFlags struct {
	backend  backendFlags
	caller   callerFlags // for the check of the writers' entry ports
	shards   uint32
	class    string
	settle   bool
	mode     string
	rows     uint64
	bytes    sizeFlag
	age      time.Duration
	ageText  string
	segments uint64
	size     sizeFlag
	least    uint64
	drain    time.Duration
	dryRun   bool
	yes      *bool
	given    func(string) bool
}

func (a *configureCommands) topologyCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "topology",
		Short: "Show or change shard count, storage class and retention",
		Long: "An epoch is one version of the topology. Changing the shard count, storage class or compaction setting starts a new " +
			"epoch, in which the streams continue. Retention can change at any time without a new epoch.",
	}, a.topologyShow(), a.topologySet())
}

func (a *configureCommands) topologyShow() *cobra.Command {
	var b backendFlags
	cmd := &cobra.Command{
		Use: "show", Short: "List the epochs with their state, shards and retention", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			t, err := b.open(cmd.Context(), a.app, node.ModeRead)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			epochs, err := health.EpochsOf(cmd.Context(), t.Node)
			if err != nil {
				return err
			}
			return a.printEpochs(epochs)
		},
	}
	b.register(cmd.Flags())
	return cmd
}

func (a *configureCommands) topologySet() *cobra.Command {
	f := &topologyFlags{}
	cmd := &cobra.Command{
		Use: "set", Short: "Change shard count, storage class, compaction or retention",
		Long: "Changing --shards, --class or --settle starts a new epoch. Appends wait or get a retryable error while writers upload their rows" +
			" and switch to it. Rows not uploaded within --drain are quarantined. If interrupted, run the same command again to " +
			"resume. On an empty catalog and bucket, this creates the deployment. Before adding shards, it queries the writers " +
			"and warns if --kafka-entry-shards is too low.\n\n" +
			"--retention keep, the default, keeps rows forever. --retention interest permanently deletes rows that every consumer of " +
			"the shard has acknowledged and that exceed any one of the limits, if limits are set. Without consumers only the limits " +
			"apply; with neither, nothing is deleted. Limits never override a consumer, and --min-retained-segments are always kept. " +
			"Omitted limits are unchanged, and 0 removes a limit. The policy applies to all epochs, and older epochs expire first. " +
			"A prefix rule (see retention) overrides it for its streams.\n\n" +
			"New shards inherit the consumers of the shards they replace. Their pulls return the unread rows of the old epoch first.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.setTopology(cmd.Context(), f) },
	}
	f.register(cmd.Flags())
	return cmd
}

func (f *topologyFlags) register(fs *pflag.FlagSet) {
	f.given = fs.Changed
	f.backend.register(fs)
	f.caller.register(fs)
	fs.Uint32Var(&f.shards, "shards", 0, "number of shards")
	fs.StringVar(&f.class, "class", "", "storage class for newly published segments; compacted objects always use standard")
	fs.BoolVar(&f.settle, "settle", true, "compact published segments; with --settle=false they are kept as they are until they expire")
	fs.StringVar(&f.mode, "retention", "", "keep (never expire rows) or interest (delete rows beyond the retention limits, read or not, unless a consumer has yet to acknowledge them)")
	fs.Uint64Var(&f.rows, "retain-rows", 0, "keep the newest N rows per shard; older rows expire once all consumers acknowledge them")
	fs.Var(&f.bytes, "retain-bytes", "keep this many bytes per shard, such as 10GiB")
	fs.DurationVar(&f.age, "retain-age", 0, "keep rows for this long after their segment is sealed, such as 168h")
	age := fs.Lookup("retain-age")
	age.Value = writtenAge{age.Value, &f.ageText}
	fs.Uint64Var(&f.segments, "retain-segments", 0, "keep this many full segments per shard")
	fs.Var(&f.size, "retain-segment-size", "size that counts as one full segment for retention (default 64MiB)")
	fs.Uint64Var(&f.least, "min-retained-segments", 0, "always keep this many full segments per shard (default 2)")
	fs.DurationVar(&f.drain, "drain", 30*time.Second, "time writers get to upload their rows before their shards are taken over")
	f.yes = yesFlag(fs)
	fs.BoolVar(&f.dryRun, "dry-run", false, "print the steps without changing anything")
}

// retentionFlags are those that make a policy.
var retentionFlags = [...]string{
	"retention", "retain-rows", "retain-bytes", "retain-age", "retain-segments", "retain-segment-size", "min-retained-segments",
}

func (f *topologyFlags) setsRetention() bool {
	for _, name := range retentionFlags {
		if f.given(name) {
			return true
		}
	}
	return false
}

// validate reports every fault at once.
func (f *topologyFlags) validate() error {
	var errs []error
	bad := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(!f.changesEpoch() && !f.setsRetention(), "nothing to change: set --shards, --class, --settle, --retention or a retention limit")
	bad(f.given("shards") && (f.shards < 1 || f.shards > catalog.MaxShards), "--shards %d: must be 1 to %d", f.shards, catalog.MaxShards)
	bad(f.given("retention") && f.mode != string(catalog.RetentionKeep) && f.mode != string(catalog.RetentionInterest), "--retention %q: use keep or interest", f.mode)
	bad(f.age < 0, "--retain-age %v: must be 0 or more", f.age)
	bad(f.given("retain-segment-size") && f.size < 1, "--retain-segment-size %d: must be positive", int64(f.size))
	bad(f.given("min-retained-segments") && f.least < 1, "--min-retained-segments 0: must be at least 1, so that a shard keeps its newest rows")
	bad(f.drain < 0, "--drain %v: must be 0 or more", f.drain)
	if err := errors.Join(errs...); err != nil {
		return usage("%w", err)
	}
	return nil
}

// policy is the standing one with what was given.
func (f *topologyFlags) policy(r catalog.Retention) (catalog.Retention, error) {
	for _, set := range []struct {
		flag string
		do   func()
	}{
		{"retention", func() { r.Mode = catalog.RetentionMode(f.mode) }},
		{"retain-rows", func() { r.Rows = f.rows }},
		{"retain-bytes", func() { r.Bytes = int64(f.bytes) }},
		{"retain-age", func() { r.Age = f.age }},
		{"retain-segments", func() { r.Segments = f.segments }},
		{"retain-segment-size", func() { r.SegmentBytes = int64(f.size) }},
		{"min-retained-segments", func() { r.MinSegments = f.least }},
	} {
		if f.given(set.flag) {
			set.do()
		}
	}
	if r.Keeps() && f.setsRetention() && !f.given("retention") {
		return r, usage("retention limits need --retention interest")
	}
	return r, nil
}

func (a *app) printEpochs(epochs []health.Epoch) error {
	if a.json {
		return a.printJSON(epochs)
	}
	rows := [][]string{{"EPOCH", "STATE", "SHARDS", "CLOSED", "CLASS", "RETENTION"}}
	for _, e := range epochs {
		gives := "forever"
		if e.Retention.Mode == catalog.RetentionInterest {
			gives = e.Retention.String()
		} else if e.Retention.Mode != catalog.RetentionKeep {
			gives = fmt.Sprintf("forever (mode %q)", string(e.Retention.Mode))
		}
		rows = append(rows, []string{num(e.Epoch), string(e.State), num(e.Shards), num(e.Closed), string(e.Class), gives})
	}
	return table(a.out, rows)
}
