package topics

import (
	"context"
)

// openAll opens the partitions that a fetch starts with. It makes a fixed number of queries, and
// stops asking the catalog once that has not answered in time.
func (f *fetch) openAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, f.broker.Delays().ForCatalog(catalogPatience))
	defer cancel()
	var cold []Partition
	for _, p := range f.addActive() {
		if p.open != nil && !p.open.closed.Load() && f.broker.LogOf(p.open.log.Chain()) == p.open.log {
			p.Err = f.authorizeOpen(p.open)
			continue
		}
		p.unsubscribe()
		named := p.key.Partition
		if f.set.byID {
			named.Topic, _ = f.NameOf(ctx, p.key.ID) // openByID reports the error
		}
		p.open, p.left, cold = nil, bookmark{}, append(cold, named)
	}
	f.Session = f.preload(ctx, toRead, cold, loadPatience)
	for _, p := range f.parts {
		switch {
		case p.open != nil || p.Err != nil:
		case f.set.byID:
			p.open, p.Err = f.openByID(ctx, toRead, p.key.ID, p.key.Index)
		default:
			p.open, p.Err = f.openPartition(ctx, toRead, p.key.Partition)
		}
	}
}
