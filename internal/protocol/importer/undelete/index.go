package undelete

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/service/backup"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/service/rebuild"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
)

// catalogCacheBytes leaves most of the memory to the records in flight.
const catalogCacheBytes = 16 << 20

// selection is the part of a snapshot to index.
type selection struct {
	manifest *backup.Manifest
	filter   backup.Filter
	leaveGap bool // after each partition's offsets
}

// index is a snapshot with a temporary catalog.
type index struct {
	*node.Node
	selection
	report *rebuild.Report
	prefix topic.Prefix
}

// withIndex deletes the catalog when use returns.
func (j *job) withIndex(ctx context.Context, s selection, use func(*index) error) (err error) {
	dir, err := os.MkdirTemp("", "strandline-undelete-")
	if err != nil {
		return fmt.Errorf("create a temporary catalog: %w; set TMPDIR to a writable directory", err)
	}
	x := &index{Node: &node.Node{Dir: dir, Logger: j.Logger}, selection: s}
	x.OnClose(func() error { return os.RemoveAll(dir) })
	defer func() { err = errors.Join(err, x.Close()) }()
	err = j.Backup.ExplainFailure(ctx, s.manifest.ID, x.build(ctx, j.Backup))
	if errors.Is(err, backup.ErrPruned) {
		return err
	}
	if err != nil {
		return fmt.Errorf("index snapshot %s in %s: %w", s.manifest.ID, os.TempDir(), err)
	}
	return j.Backup.ExplainFailure(ctx, s.manifest.ID, use(x))
}

func (x *index) build(ctx context.Context, from *backup.Destination) error {
	view, err := from.OpenView(x.manifest, x.filter)
	if err != nil {
		return err
	}
	x.OnClose(view.Close)
	x.Classes, x.Reads, x.Deployment = view.Classes, view.Classes, x.manifest.Deployment
	if x.leaveGap {
		if err := backup.ReserveOffsets(ctx, view.Classes); err != nil {
			return err
		}
	}
	x.report, err = view.Rebuild(ctx, rebuild.Options{Create: x.createCatalog, Now: time.Now, NewID: uuid.New})
	if err != nil {
		return err
	}
	found, err := statetable.GetStates(ctx, catalog.StateOf(x.Catalog), []string{topic.PrefixKey})
	x.prefix = topic.Prefix(found[topic.PrefixKey].Value)
	return err
}

func (x *index) createCatalog(ctx context.Context) (catalog.Catalog, error) {
	db, err := sqlite.Open(ctx, sqlite.Options{Path: filepath.Join(x.Dir, "catalog.db"), Create: true, CacheBytes: catalogCacheBytes})
	if err != nil {
		return nil, err
	}
	x.OnClose(db.Close)
	x.Catalog, x.Direct = db, db
	return db, nil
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

func (j *job) warnOfDoubts(x *index) {
	if !x.report.Verified {
		j.warn("no row is known to be missing, but the snapshot's completeness could not be verified; see strandline backup verify")
	}
	if x.report.ExpiryHeld {
		j.warn("the snapshot may lack a record of deletes or settings; check the copy's first rows and its retention")
	}
}
