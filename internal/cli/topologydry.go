package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

// wouldDo is a dry run for machines.
type wouldDo struct {
	DryRun bool     `json:"dry_run"`
	Would  []string `json:"would"`
}

func (a *configureCommands) printWould(w wouldDo) error {
	if a.json {
		return a.printJSON(w)
	}
	if len(w.Would) == 0 {
		w.Would = []string{"change nothing: the topology already matches"}
	}
	for _, step := range w.Would {
		if _, err := fmt.Fprintf(a.out, "would %s\n", step); err != nil {
			return err
		}
	}
	return nil
}

// printPlan prints the steps of a dry run.
func (a *configureCommands) printPlan(ctx context.Context, r *node.Reshard, plan node.Plan) error {
	w := wouldDo{DryRun: true, Would: []string{}}
	add := func(format string, args ...any) { w.Would = append(w.Would, fmt.Sprintf(format, args...)) }
	switch next := plan.Next; {
	case plan.First:
		add("create the first epoch with %s, class %s", countOf(next.Shards, "shard"), next.Class)
	case next != nil:
		add("create epoch %d with %s, class %s (%s), settle %t, retention: %s",
			next.Epoch, countOf(next.Shards, "shard"), next.Class, strings.Join(next.Buckets, ", "), next.Settle, health.RetentionOf(next.Retention))
		for _, old := range plan.Close {
			view, err := assign.Read(ctx, r.Node.Catalog, old.Epoch)
			if err != nil {
				return err
			}
			owners, down := checkOwners(ctx, view), ""
			if owners.down > 0 {
				down = fmt.Sprintf(", and %d whose writer is down or unreachable", owners.down)
			}
			add("close epoch %d: %s, %d of them with a running writer, which has %v to finish uploading%s", old.Epoch, countOf(old.Shards, "shard"), owners.running, r.Drain, down)
		}
		add("open epoch %d", next.Epoch)
	}
	for _, epoch := range plan.Retain {
		add("set the retention of epoch %d: %s", epoch, health.RetentionOf(plan.Retention))
	}
	return a.printWould(w)
}
