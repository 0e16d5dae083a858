package node

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// fullCatalog has every method that some package looks for at run time.
type fullCatalog interface {
	catalog.Catalog
	catalog.StateStore
	catalog.ClosedConsumers
	catalog.Loader
	catalog.Sizer
	streambatch.Catalog
	streambatch.Sizer
	forgotten.Store
	FindStreams(ctx context.Context, names []string) ([]catalog.Stream, error)
	TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error)
}

// A node's catalog is one of these databases, inside wrappers that embed the forwarder.
var _ = []fullCatalog{(*sqlite.DB)(nil), (*postgres.DB)(nil), (*verbs.Forwarder)(nil)}
