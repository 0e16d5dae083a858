package cli

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// changesEpoch: these are constants of an epoch, so that another value is another epoch.
func (f *topologyFlags) changesEpoch() bool {
	return f.given("shards") || f.given("class") || f.given("settle")
}

// next is the topology that is asked for, beginning from the last one.
func (f *topologyFlags) next(last catalog.Topology, classes objstore.Classes) (catalog.Topology, error) {
	next := last
	if f.given("shards") {
		next.Shards = f.shards
	}
	if f.given("settle") {
		next.Settle = f.settle
	}
	if !f.given("class") {
		return next, nil
	}
	set, err := classes.Set(f.class)
	if err != nil {
		return next, usage("--class: %w", err)
	}
	next.Class, next.Buckets = segment.Class(f.class), node.BucketNames(set)
	return next, nil
}

// warnUnsettledExpress warns if the flags leave slots in express storage with no age limit.
func (a *configureCommands) warnUnsettledExpress(ctx context.Context, t *tier, f *topologyFlags) error {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	top := t.FirstTopology()
	if len(tops) > 0 {
		top = node.Newest(tops)
	}
	if top, err = f.next(top, t.Classes); err == nil && top.Class == segment.ClassExpress && !top.Settle {
		fmt.Fprintln(a.err, "strandline: warning: with --class express and --settle=false, slots never leave express storage unless their rows expire or are deleted; use --settle=true to move them to standard storage")
	}
	return err
}
