package bucketindex

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var (
	// ErrIncomplete means that rows or deletes are missing, or that nothing shows that none are.
	ErrIncomplete = errors.New("a complete read cannot be guaranteed")
	// ErrUnsearched means that a snapshot may have rows that a later erasure would have erased.
	ErrUnsearched = errors.New("refused because of an erasure")
	// ErrOutdated means that an object was deleted after it was indexed. Such an error is also
	// objstore.ErrUnavailable, but only a new index can help.
	ErrOutdated = errors.New("the object was deleted after it was indexed")
)

// ClientPatience is for a client that reads an index in the same process. It is short because the
// stores have already retried, and waiting cannot end ErrOutdated.
const ClientPatience = time.Millisecond

// StepRestart is passed to Options.Progress once before each repeated attempt.
const StepRestart = "Starting again, because an auditor deleted a listed object"

// Options configure an index. All are optional.
type Options struct {
	// Filter selects the streams that will be read. Others may read as lost.
	Filter backup.Filter
	// IncludeUnsearched lets a snapshot be read although a later erasure could not search some of its selected rows.
	IncludeUnsearched bool
	// NoRows promises that no row of a snapshot will be read, so that later erasures need not be applied.
	NoRows bool
	// Progress is as in rebuild.Options.
	Progress func(step string, done, total int)
	Logger   *slog.Logger

	// Create returns an empty catalog, which the index closes. It can be called once per attempt.
	// The default is a temporary SQLite file.
	Create func(context.Context) (catalog.Catalog, error)
	Now    func() time.Time
	NewID  func() segment.UUID
	// Concurrency limits the requests in flight. With 1 their order is fixed.
	Concurrency int
	// Store configures the stores of the index, which call the drivers of the given ones.
	Store objstore.Config
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.NewID == nil {
		o.NewID = uuid.New
	}
	if o.Progress == nil {
		o.Progress = func(string, int, int) {}
	}
	return o
}

// Index is a snapshot with a temporary catalog. Close deletes that, and leaves the given stores open.
type Index struct {
	*node.Node
	// Snapshot is the ID in a backup, or empty.
	Snapshot string
	Report   *rebuild.Report
	// CompleteAsOf precedes Node.AsOf if rows that were acknowledged in between may be only in the mirror.
	CompleteAsOf time.Time
}

func newIndex(s *snapshot.Snapshot, view *snapshot.View, o *Options) *Index {
	n := &node.Node{Classes: view.Classes, Reads: view.Classes, Deployment: s.Deployment, Indexed: true, Logger: o.Logger, Now: o.Now}
	n.OnClose(view.Close)
	n.AsOf = s.Began.UTC()
	return &Index{Node: n}
}

func (x *Index) rebuildOptions(o *Options) rebuild.Options {
	create := o.Create
	if create == nil {
		create = x.createTemporaryCatalog
	}
	return rebuild.Options{
		Classes: x.Classes, Scratch: true, ForReading: true, AcceptMarkedLosses: true,
		Now: o.Now, NewID: o.NewID, Concurrency: o.Concurrency, Progress: o.Progress,
		Create: func(ctx context.Context) (catalog.Catalog, error) {
			cat, err := create(ctx)
			if err != nil {
				return nil, err
			}
			x.OnClose(cat.Close)
			x.Catalog, x.Direct = cat, cat
			return cat, nil
		},
	}
}
