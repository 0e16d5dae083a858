package streamops

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErrInvalid means that an argument is not acceptable. Nothing was changed.
var ErrInvalid = errors.New("invalid argument")

// batchSize is how many refs or streams are read, or trimmed, in one catalog operation.
const batchSize = 1000

// deleteBatchSize replaces it for the streams of a prefix and for expiry, where each batch has a fixed cost.
const deleteBatchSize = 2000

// Manager runs the operations. It is safe for concurrent use, also by several processes.
type Manager struct {
	cat      catalog.Catalog
	state    catalog.StateStore
	classes  objstore.Classes
	reader   *coldload.Reader
	erasures *erasure.Cache // that of reader, if there is one

	epochs atomic.Pointer[[]catalog.Topology] // cached for their shard counts, which never change
	chunks listCache[refID, segment.Chunk]
	runs   listCache[chunkID, seqRun]
	lag    lagCache
	// keptTimes has the timestamps of the rows at which expiry waits.
	keptTimes listCache[rowID, int64]

	withoutWriters bool // see AssumeNoWriters
}

// New returns a Manager. Rules and expiry work with a nil reader.
func New(cat catalog.Catalog, classes objstore.Classes, reader *coldload.Reader) *Manager {
	m := &Manager{state: cat, classes: classes, reader: reader}
	m.cat, m.erasures = markingCatalog{cat, m}, erasure.NewCache(cat)
	if reader != nil {
		m.erasures = reader.Erasures()
	}
	m.SizeCaches(CacheSizes{ExpiryBytes: DefaultExpiryCacheBytes, LagBytes: DefaultLagCacheBytes})
	return m
}

// putDurably returns once a change is also in the bucket. Other state updates cost no bucket
// request: the auditor copies them later, so a rebuild can restore an older value.
func (m *Manager) putDurably(ctx context.Context, changes ...catalog.StateChange) error {
	return journal.BatchResumable(ctx, func(ctx context.Context) error {
		_, err := m.state.UpdateState(ctx, changes...)
		return err
	})
}

// resumeDelete completes a putDurably that failed after its commit, for a retry that finds nothing to delete.
func (m *Manager) resumeDelete(ctx context.Context, key string) error {
	return journal.Resume(ctx, m.state, func(written string) bool { return written == key })
}
