package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// upFlags are the knobs of `up`.
type upFlags struct {
	owner   ownerFlags
	auditor auditorFlags
	proving proving
	shards  uint32
}

func (a *serverCommands) upCommand() *cobra.Command {
	u := &upFlags{auditor: auditorFlags{withWriter: true}}
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Run a writer, auditor and HTTP server in one process",
		Long: "Creates the deployment on first start. Servers with the same --catalog and --store share the shards. On SIGINT or SIGTERM it stops accepting rows, uploads pending rows and releases " +
			"its leases. A second signal exits immediately; the next start recovers all acknowledged rows from disk.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.up(cmd.Context(), u) },
	}
	f := cmd.Flags()
	u.owner.register(f)
	u.auditor.register(f)
	u.proving.register(f)
	f.Uint32Var(&u.shards, "shards", 0, "number of shards for a new deployment (default 4, or 1 with SQLite and a bucket outside --dir); must match an existing one")
	a.check("up", u.validate)
	return cmd
}

// validate reports every fault at once.
func (u *upFlags) validate() error {
	errs := []error{u.owner.validate(), u.auditor.validate()}
	if u.owner.given("consumer-hold-max") { // the bucket has a higher default than the disk
		u.auditor.config.ConsumerHoldMax = int64(u.owner.consumerHold)
	}
	if u.shards == 0 && u.owner.given("shards") {
		errs = append(errs, errors.New("--shards 0: must be positive"))
	}
	if u.shards > catalog.MaxShards {
		errs = append(errs, fmt.Errorf("--shards %d: must be %d at most", u.shards, catalog.MaxShards))
	}
	if err := errors.Join(errs...); err != nil {
		return usage("%w", err)
	}
	return nil
}

func (a *serverCommands) up(ctx context.Context, u *upFlags) error {
	if err := u.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	surviveHangups()
	return u.owner.listen.within(ctx, log, func() error { return a.upUntil(ctx, u, log) })
}

// upUntil is up, from its first look to its last close.
func (a *serverCommands) upUntil(ctx context.Context, u *upFlags, log *slog.Logger) (err error) {
	if err := free(ctx, u.owner.ports()...); err != nil {
		return err
	}
	u.proving.on(&u.owner.backend, log, false)
	u.owner.backend.cache.log, u.owner.backend.patient = log, true
	u.owner.backend.sqliteCacheBytes = writerSQLiteCache
	t, err := u.owner.backend.open(ctx, a.app, node.ModeCreate)
	if err != nil {
		return err
	}
	defer func() { err = u.owner.listen.closing(err, t) }()
	if err := u.owner.listen.telemetry.start(ctx, "up", t, log); err != nil {
		return err
	}
	top, err := t.BootstrapWriter(ctx, node.WriterFlags{Shards: u.shards, Ack: u.owner.writerConfig().Ack})
	if err != nil {
		return err
	}
	if err := u.auditor.seed(ctx, t.Catalog, log); err != nil {
		return err
	}
	if err := u.auditor.affords(ctx, t.Catalog, log); err != nil {
		return err
	}
	u.auditor.room = node.RewriteRoomOf(t.Node, &u.owner.writer, log)
	u.auditor.config.RetentionEvery = u.owner.writer.RetentionEvery // owners wait for older epochs to expire
	u.auditor.config.AcceptVersioned = u.proving.accept
	aud, err := u.auditor.build(t)
	if err != nil {
		return err
	}
	defer u.owner.listen.beginAuditor(ctx, t, aud.ID)()
	s := &service{serverCommands: a, flags: &u.owner, tier: t, log: log, shards: allShards, auto: !u.owner.steal, audited: aud, room: u.auditor.room}
	s.activity = &activityLog{auditor: aud}
	return s.run(ctx, top, auditing(aud), s.activity.run, t.workReporter(aud).Run, t.RespondToRebuilds)
}

// allShards: `up` owns what there is.
func allShards(catalog.Topology) ([]segment.Shard, error) { return nil, nil }

// auditing is the auditor as a part of a service.
func auditing(aud *auditor.Auditor) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := aud.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("auditor: %w", err)
		}
		return nil
	}
}
