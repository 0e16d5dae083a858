package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// writerFlags are the knobs of `writer`.
type writerFlags struct {
	owner   ownerFlags
	proving proving
	shards  string
	index   uint32
	count   uint32
	given   func(name string) bool

	leaveOff string
}

func (a *serverCommands) writerCommand() *cobra.Command {
	w := &writerFlags{}
	cmd := &cobra.Command{
		Use:   "writer",
		Short: "Run a server that accepts appends for some or all shards",
		Long: "Writers share --catalog and --store, and each needs its own --dir. They share the shards evenly and take over from a writer that stops or fails. " +
			"A static writer instead owns the shards listed in --shards, or, with --shard-index I and --shard-count N, those whose number modulo N is I. " +
			"Requests for other shards are forwarded to their owner. Run strandline auditor alongside the writers.\n\n" +
			"Creates the deployment on first start, with 4 shards, or 1 with SQLite and a bucket outside --dir; use topology set --shards for another count. Requests are served once" +
			" recovery completes. SIGTERM uploads pending rows and releases the leases. When the shard count changes, the writer " +
			"continues with its share of the new epoch.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.writer(cmd.Context(), w) },
	}
	f := cmd.Flags()
	w.owner.register(f)
	w.proving.register(f)
	w.given = f.Changed
	f.StringVar(&w.shards, "shards", "", "fixed shards to own, such as 0-3,7 (default: auto, which shares them with the other writers)")
	f.Uint32Var(&w.index, "shard-index", 0, "zero-based index of this writer among --shard-count writers")
	f.Uint32Var(&w.count, "shard-count", 0, "number of writers that share the shards evenly")
	f.StringVar(&w.leaveOff, "leave-off", "", "with PostgreSQL, do not turn on the minimum acknowledgement (min-ack), or it and mirroring (mirror); the catalog remembers this, and what is already on stays on")
	a.check("writer", w.validate)
	return cmd
}

// validate reports every fault at once.
func (w *writerFlags) validate() error {
	errs := []error{w.owner.validate()}
	if _, err := parseShards(w.shards); err != nil {
		errs = append(errs, err)
	}
	if w.shards == autoShards && w.owner.steal {
		errs = append(errs, errors.New("--steal cannot be used with --shards auto: list the shards to take, such as --shards 0-3"))
	}
	if !slices.Contains([]string{"", leaveOffMirror, leaveOffMinAck}, w.leaveOff) {
		errs = append(errs, fmt.Errorf("--leave-off %q: use %s or %s", w.leaveOff, leaveOffMirror, leaveOffMinAck))
	}
	byIndex := w.given("shard-index") || w.given("shard-count")
	if byIndex && w.shards != "" {
		errs = append(errs, errors.New("use --shards, or --shard-index and --shard-count, not both"))
	}
	switch {
	case w.given("shard-index") != w.given("shard-count"):
		errs = append(errs, errors.New("--shard-index and --shard-count must be used together"))
	case byIndex && w.index >= w.count:
		errs = append(errs, fmt.Errorf("--shard-index %d of --shard-count %d: use an index below the count", w.index, w.count))
	}
	if err := errors.Join(errs...); err != nil {
		return usage("%w", err)
	}
	return nil
}

// The values of --leave-off.
const (
	leaveOffMirror = "mirror"
	leaveOffMinAck = "min-ack"
)

func (w *writerFlags) leftOff() acklevel.Choices {
	return acklevel.Choices{NoMirror: w.leaveOff == leaveOffMirror, Minimum: w.leaveOff != ""}
}

// automatic reports whether the writer shares the shards. With --steal alone, it owns them all.
func (w *writerFlags) automatic() bool {
	listed := w.shards != "" && w.shards != autoShards
	return !listed && w.count == 0 && !w.owner.steal
}

// pick are the shards of an epoch that are this writer's.
func (w *writerFlags) pick(top catalog.Topology) ([]segment.Shard, error) {
	if w.count > 0 {
		var out []segment.Shard
		for s := uint64(w.index); s < uint64(top.Shards); s += uint64(w.count) {
			out = append(out, segment.Shard(s))
		}
		if len(out) == 0 {
			return nil, usage("--shard-index %d of --shard-count %d has none of the %s of epoch %d", w.index, w.count, countOf(top.Shards, "shard"), top.Epoch)
		}
		return out, nil
	}
	out, err := parseShards(w.shards)
	if n := len(out); err == nil && n > 0 && uint32(out[n-1]) >= top.Shards {
		err = usage("--shards %s: epoch %d has the shards 0 to %d", w.shards, top.Epoch, top.Shards-1)
	}
	return out, err
}

// neededShards is the fewest shards that a new deployment needs for this writer and its static peers.
func (w *writerFlags) neededShards() uint32 {
	listed, _ := parseShards(w.shards) // validate has checked them
	if len(listed) == 0 {
		return min(w.count, catalog.MaxShards)
	}
	// A list does not say which shards the other writers own.
	return max(node.DefaultShards, uint32(slices.Max(listed))+1)
}

// autoShards is the value of --shards that names the default.
const autoShards = "auto"

// parseShards reads 0-3,7. It returns nil for auto and for the empty text.
func parseShards(text string) ([]segment.Shard, error) {
	if text == "" || text == autoShards {
		return nil, nil
	}
	bad := fmt.Errorf("--shards %q: use numbers and ranges like 0-3,7, below %d, or auto", text, catalog.MaxShards)
	var out []segment.Shard
	for part := range strings.SplitSeq(text, ",") {
		low, high, isRange := strings.Cut(part, "-")
		first, err := strconv.ParseUint(low, 10, 32)
		if err != nil {
			return nil, bad
		}
		last := first
		if isRange {
			if last, err = strconv.ParseUint(high, 10, 32); err != nil {
				return nil, bad
			}
		}
		if last < first || last >= catalog.MaxShards {
			return nil, bad
		}
		for s := first; s <= last; s++ {
			out = append(out, segment.Shard(s))
		}
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

func (a *serverCommands) writer(ctx context.Context, w *writerFlags) error {
	if err := w.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	surviveHangups()
	return w.owner.listen.within(ctx, log, func() error { return a.writerUntil(ctx, w, log) })
}

// writerUntil is writer, from its first look to its last close.
func (a *serverCommands) writerUntil(ctx context.Context, w *writerFlags, log *slog.Logger) (err error) {
	if err := free(ctx, w.owner.ports()...); err != nil {
		return err
	}
	w.proving.on(&w.owner.backend, log, false)
	w.owner.backend.cache.log, w.owner.backend.patient = log, true
	w.owner.backend.sqliteCacheBytes = writerSQLiteCache
	t, err := w.owner.backend.open(ctx, a.app, node.ModeCreate)
	if err != nil {
		return err
	}
	defer func() { err = w.owner.listen.closing(err, t) }()
	if err := w.owner.listen.telemetry.start(ctx, "writer", t, log); err != nil {
		return err
	}
	top, err := t.BootstrapWriter(ctx, node.WriterFlags{NeededShards: w.neededShards(), Ack: w.owner.writerConfig().Ack, LeaveOff: w.leftOff()})
	if err != nil {
		return err
	}
	s := &service{serverCommands: a, flags: &w.owner, tier: t, log: log, shards: w.pick, auto: w.automatic()}
	return s.run(ctx, top)
}
