package dryrun

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// readsAtOnce bounds the sandbox's own concurrent requests.
const readsAtOnce = 8

// buckets are the overlays of a deployment's buckets.
type buckets struct {
	classes  objstore.Classes
	overlays []classOverlay
}

type classOverlay struct {
	*overlay.Driver
	class segment.Class
}

func overlayBuckets(ctx context.Context, live *node.Node, spool *overlay.Spool, opt overlay.Options) (*buckets, error) {
	chains, err := live.Direct.Chains(ctx)
	if err != nil {
		return nil, err
	}
	b := &buckets{classes: objstore.Classes{}}
	for _, class := range slices.Sorted(maps.Keys(live.Classes)) {
		for _, source := range live.Classes[class] {
			driver := overlay.New(source.Driver(), spool, opt)
			if err := pin(ctx, driver, source, checkpointKeys(chains)); err != nil {
				return nil, err
			}
			store, err := objstore.New(driver, memlimit.Current().Store())
			if err != nil {
				return nil, err
			}
			store.Narrow(source.Capabilities())
			b.classes[class] = append(b.classes[class], store)
			b.overlays = append(b.overlays, classOverlay{driver, segment.Class(class)})
		}
	}
	return b, nil
}

// checkpointKeys lists the objects that running processes replace as the catalog advances.
func checkpointKeys(chains []catalog.ChainRow) (keys []string) {
	for i := range uint64(witness.Keys) {
		keys = append(keys, witness.KeyAt(i))
	}
	for i := range chains {
		keys = append(keys, segment.HeadKey(chains[i].Chain), segment.ProducersKey(chains[i].Chain))
	}
	return keys
}

func pin(ctx context.Context, driver *overlay.Driver, source *objstore.Store, keys []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsAtOnce)
	for _, key := range keys {
		g.Go(func() error { return driver.Pin(ctx, source, key) })
	}
	return g.Wait()
}

// laterObjects recognises what running processes upload after the catalog's snapshot. The jobs would
// take it for evidence of lost commits, or collide with it. A timestamp alone never hides rows,
// because the store's clock may be ahead.
type laterObjects struct {
	catalog *scratchCatalog
	chains  map[segment.Chain]catalog.ChainRow // as of the snapshot
}

func (l *laterObjects) load(ctx context.Context, cat *scratchCatalog) error {
	rows, err := cat.Chains(ctx)
	l.catalog, l.chains = cat, map[segment.Chain]catalog.ChainRow{}
	for _, row := range rows {
		l.chains[row.Chain] = row
	}
	return err
}

func (l *laterObjects) contains(ctx context.Context, info objstore.Info) bool {
	key, err := segment.ParseKey(info.Key)
	if err != nil {
		return false
	}
	chain := l.chains[key.Chain]
	newer := info.Modified.After(l.catalog.copiedAt)
	switch key.Kind {
	case segment.KeySlot:
		owned := chain.LeaseEnd.After(l.catalog.copiedAt) // so the auditor would not register it
		return key.ID >= chain.AbsorbedEnd && (newer || owned)
	case segment.KeyTrim:
		return key.N >= chain.TrimJournal && newer
	case segment.KeyStream, segment.KeyPack:
		return newer && l.unreferenced(ctx, info.Key)
	case segment.KeyJournal:
		return newer
	default:
		return false
	}
}

func (l *laterObjects) unreferenced(ctx context.Context, key string) bool {
	refs, err := l.catalog.Liveness(ctx, key)
	return err == nil && len(refs) == 0
}
