package cli

import (
	"context"
	"errors"
	"log/slog"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

// setTopology is `topology set`.
func (a *configureCommands) setTopology(ctx context.Context, f *topologyFlags) (err error) {
	if err := f.validate(); err != nil {
		return err
	}
	least := slog.LevelWarn // the table of epochs reports the result
	if f.given("log-level") {
		least = slog.LevelDebug
	}
	log, err := a.newLogger(least, !a.json || isTerminal(a.err))
	if err != nil {
		return err
	}
	f.backend.cache.log = log
	if f.changesEpoch() && !f.dryRun {
		if err := a.checkNewDeployment(ctx); err != nil {
			return err
		}
	}
	t, err := f.open(ctx, a)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	t.Logger = log
	r := &node.Reshard{Node: t.Node, Drain: f.drain}
	plan, err := r.Plan(ctx, f.change(t))
	if err != nil {
		return err
	}
	if plan.First && !f.given("shards") {
		return errors.New("this deployment has no epoch yet: use --shards, or start strandline up or writer")
	}
	_, living, err := untakenNow(ctx, t.Catalog)
	if err != nil {
		return err
	}
	if err := a.warnUnsettledExpress(ctx, t, f); err != nil {
		return err
	}
	if err := a.confirmReshard(ctx, t, plan, f); err != nil {
		return err
	}
	if err := a.warnLongerPolicy(ctx, t, plan.Retention); err != nil {
		return err
	}
	if err := a.confirmPolicy(ctx, t, f, plan.Retention); err != nil {
		return err
	}
	if f.dryRun {
		return a.printPlan(ctx, r, plan)
	}
	if err := r.Apply(ctx, plan); err != nil {
		return err
	}
	if f.changesEpoch() {
		if err := a.noteUntaken(ctx, t.Catalog, living > 0); err != nil {
			return err
		}
	}
	epochs, err := health.EpochsOf(ctx, t.Node)
	if err != nil {
		return err
	}
	return a.printEpochs(epochs)
}

// open creates the catalog where a first epoch is to begin.
func (f *topologyFlags) open(ctx context.Context, a *configureCommands) (*tier, error) {
	if f.dryRun {
		return f.backend.open(ctx, a.app, node.ModeRead)
	}
	if f.changesEpoch() {
		// The writers that follow do not race conditional writes. They do judge the bucket's settings.
		f.backend.firstCheck = node.BucketCheck(doctor.Options{AcceptVersioned: true}, slog.New(slog.DiscardHandler))
		return f.backend.open(ctx, a.app, node.ModeCreate)
	}
	return f.backend.open(ctx, a.app, node.ModeWrite)
}

// change is what the flags request.
func (f *topologyFlags) change(t *tier) (c node.Change) {
	if f.changesEpoch() {
		c.Epoch = func(last catalog.Topology) (catalog.Topology, error) { return f.next(last, t.Classes) }
	}
	if f.setsRetention() {
		c.Retention = f.policy
	}
	return c
}
