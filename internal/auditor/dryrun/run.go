package dryrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/orphan"
)

// Audit is a single run of an auditor. It must use only the node that it is given.
type Audit func(context.Context, *node.Node) (auditor.Summary, error)

// Result is the outcome of a dry run.
type Result struct {
	auditor.Summary
	Plan Plan `json:"plan"`
}

// Run runs audit on a private copy of a deployment, which may be open read-only. cfg is that of
// audit's auditor. If a job fails, Run returns both the error and what the other jobs would do.
func Run(ctx context.Context, live *node.Node, cfg node.AuditorConfig, audit Audit) (_ *Result, err error) {
	var s sandbox
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.open(ctx, live); err != nil {
		return nil, fmt.Errorf("prepare the dry run: %w", err)
	}
	queued, explainErr := s.explainQueue(ctx, cfg)
	if explainErr != nil && live.Logger != nil {
		live.Logger.Warn("the dry run could not explain every queued object; its totals are not affected", "err", explainErr)
	}
	did, err := audit(ctx, s.node)
	if err != nil && did.Duties == nil { // the auditor did not start
		return nil, err
	}
	result := &Result{Summary: did, Plan: s.plan(&did)}
	result.DryRun = describeObjects(result.Plan.Deleted, queued)
	return result, s.explainFailure(ctx, err)
}

// explainQueue returns the state of each queued object before the run. It only supplies reasons.
func (s *sandbox) explainQueue(ctx context.Context, cfg node.AuditorConfig) ([]orphan.Line, error) {
	cfg.Duties.DryRun = true
	explainer, err := s.node.NewAuditor(cfg)
	if err != nil {
		return nil, err
	}
	summary, err := explainer.Once(ctx, auditor.OnceOptions{})
	return summary.DryRun, err
}

// describeObjects lists the objects that the run deleted, and then the queued ones that it kept.
func describeObjects(deleted []Object, queued []orphan.Line) (lines []orphan.Line) {
	reasons := map[string]string{}
	for _, line := range queued {
		if line.Goes {
			reasons[line.Key] = line.Reason
		}
	}
	listed := map[string]bool{}
	for _, o := range deleted {
		if !listed[o.Key] {
			reason := cmp.Or(reasons[o.Key], "it becomes due during the run")
			lines = append(lines, orphan.Line{Key: o.Key, Class: o.Class, Goes: true, Reason: reason})
		}
		listed[o.Key] = true
	}
	for _, line := range slices.DeleteFunc(queued, func(l orphan.Line) bool { return listed[l.Key] }) {
		if line.Goes {
			line.Goes, line.Reason = false, "not deleted by this run: "+line.Reason
		}
		lines = append(lines, line)
	}
	return lines
}

// explainFailure distinguishes the limits of the sandbox from failures that the real run would share.
func (s *sandbox) explainFailure(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, overlay.ErrFull):
		return fmt.Errorf("the plan is incomplete: %w: compaction needs more than half of the free space in %s; set TMPDIR to a larger directory, or select other jobs with --duty",
			overlay.ErrFull, os.TempDir())
	case s.outlivedReadGrace(ctx):
		return fmt.Errorf("the dry run took longer than the read grace, so a running auditor may have deleted objects that it needed; confirm any loss with strandline fsck: %w", err)
	}
	return fmt.Errorf("the dry run failed, so its plan may be incomplete: %w", err)
}

func (s *sandbox) outlivedReadGrace(ctx context.Context) bool {
	settings, err := s.catalog.Settings(ctx)
	now := s.catalog.clock()
	return err == nil && now.Sub(s.catalog.copiedAt) > settings.ReadGrace.Deleting(now, catalog.DefaultReadGrace)
}
