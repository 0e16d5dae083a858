package dryrun

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/node"
)

// Audit is a single run of an auditor. It must use only the node that it is given.
type Audit func(context.Context, *node.Node) (auditor.Summary, error)

// Result is the outcome of a dry run.
type Result struct {
	auditor.Summary
	Plan Plan `json:"plan"`
}

// Run runs audit on a private copy of a deployment, which may be open read-only. If a job fails,
// Run returns both the error and what the other jobs would do.
func Run(ctx context.Context, live *node.Node, audit Audit) (_ *Result, err error) {
	var s sandbox
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.open(ctx, live); err != nil {
		return nil, fmt.Errorf("prepare the dry run: %w", err)
	}
	did, err := audit(ctx, s.node)
	if err != nil && did.Duties == nil { // the auditor did not start
		return nil, err
	}
	return &Result{Summary: did, Plan: s.plan(&did)}, s.explainFailure(ctx, err)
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
