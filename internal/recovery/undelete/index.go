package undelete

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// selection is the part of a snapshot to index.
type selection struct {
	manifest *backup.Manifest
	filter   backup.Filter
	leaveGap bool // after each partition's offsets
	// deployment is asked which rows were erased. It is nil if no row will be read.
	deployment *client.Client
}

// index is a snapshot with a temporary catalog.
type index struct {
	*node.Node
	selection
	report *rebuild.Report
	prefix topic.Prefix
	// asked has the selected streams, if the deployment has reported their erasures.
	asked []string
}

// withIndex deletes the catalog when use returns.
func (j *job) withIndex(ctx context.Context, s selection, use func(*index) error) (err error) {
	built, err := bucketindex.AsRestored(ctx, j.Backup, s.manifest, s.leaveGap, bucketindex.Options{Filter: s.filter, NoRows: s.deployment == nil, Logger: j.Logger})
	if errors.Is(err, backup.ErrPruned) {
		return err
	}
	if err != nil {
		return fmt.Errorf("index snapshot %s in %s: %w", s.manifest.ID, os.TempDir(), err)
	}
	defer func() { err = errors.Join(err, built.Close()) }()
	found, err := statetable.GetStates(ctx, built.Catalog, []string{topic.PrefixKey})
	if err != nil {
		return err
	}
	x := &index{Node: built.Node, selection: s, report: built.Report, prefix: topic.Prefix(found[topic.PrefixKey].Value)}
	if s.deployment != nil {
		if err := j.applyErasures(ctx, x, s.deployment); err != nil {
			return j.Backup.ExplainFailure(ctx, s.manifest.ID, err)
		}
	}
	return j.Backup.ExplainFailure(ctx, s.manifest.ID, use(x))
}

// checkComplete also refuses accepted losses, because a copy could not mark them.
func (x *index) checkComplete() error {
	accepted := slices.DeleteFunc(slices.Clone(x.report.Accepted), func(m rebuild.Missing) bool { return !x.filter.Has(m.Stream) })
	lost := slices.Concat(x.report.Missing, accepted)
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("%w: snapshot %s lacks %s of its rows (%s); choose another snapshot, or recover the other rows with strandline backup restore --only",
		backup.ErrDamaged, x.manifest.ID, printable.Count(len(lost), "range"), lost[0].Reason)
}

// doubts returns why a copy may lack rows or have deleted ones.
func (x *index) doubts() (found []string) {
	hasUnmarkedRows := func(f lostrows.Finding) bool { return f.HasUnmarkedRows() }
	if !x.report.Verified || slices.ContainsFunc(x.report.Unaccepted, hasUnmarkedRows) {
		found = append(found, "no row is known to be missing, but the snapshot's completeness could not be verified; see strandline backup verify")
	}
	if x.report.ExpiryHeld || x.report.DeletedMayReturn {
		found = append(found, "the snapshot may lack a record of deletes or settings, so deleted rows may have returned; check the copy's first rows and its retention")
	}
	return found
}
