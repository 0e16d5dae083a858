package topics

import (
	"context"

	"github.com/strandline/strandline/internal/service/access"
)

// openAll opens the partitions that a fetch starts with. It makes a fixed number of queries, and
// stops asking the catalog once that has not answered in time.
func (f *fetch) openAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catalogPatience)
	defer cancel()
	var unknown []*fetchPart
	for _, p := range f.addActive() {
		if p.open != nil && !p.open.closed.Load() && f.broker.LogOf(p.open.log.Chain()) == p.open.log {
			p.Err = f.caller.AuthorizeStream(access.View, p.open.stream)
			continue
		}
		p.unsubscribe()
		if p.open, p.left = nil, (bookmark{}); len(f.parts) > 1 && f.needsDefinition(p) {
			unknown = append(unknown, p)
		}
	}
	if len(unknown) > 0 {
		f.define(ctx, unknown)
	}
	for _, p := range f.parts {
		switch {
		case p.open != nil || p.Err != nil:
		case f.set.byID:
			p.open, p.Err = f.openByID(ctx, access.View, p.key.ID, p.key.Index)
		default:
			p.open, p.Err = f.openPartition(ctx, access.View, p.key.Partition)
		}
	}
}

// partitionIn has an empty topic if the listing lacks the part's ID.
func (f *fetch) partitionIn(d *Directory, p *fetchPart) Partition {
	if f.set.byID {
		return Partition{d.byID[p.key.ID], p.key.Index}
	}
	return p.key.Partition
}

// needsDefinition reports whether opening a partition would query the catalog.
func (f *fetch) needsDefinition(p *fetchPart) bool {
	named := f.partitionIn(f.LastDirectory(), p)
	f.mu.Lock()
	open := f.partitions[named]
	f.mu.Unlock()
	if open != nil && open.record.Load() != nil && f.broker.LogOf(open.log.Chain()) == open.log {
		return false
	}
	return f.Cached(named.Topic).CheckPartition(named) != nil || f.broker.StreamLog(f.broker.PrefixCache().Get().Stream(named.Topic, named.Index)).Exists()
}

// define gives each part its error, or registers its partition with its topic. One listing keeps
// unknown partitions from being registered. A second one follows the registration; see partition.
func (f *fetch) define(ctx context.Context, parts []*fetchPart) {
	prefix, registered := f.broker.PrefixCache().Get(), map[*partition]Partition{}
	d, err := f.directoryOnce(ctx)
	for _, p := range parts {
		if p.Err = err; err != nil {
			continue
		}
		named := f.partitionIn(d, p)
		stream := prefix.Stream(named.Topic, named.Index)
		if f.set.byID && named.Topic == "" {
			p.Err = noTopicID(p.key.ID)
		} else if p.Err = f.caller.AuthorizeStream(access.View, stream); p.Err == nil {
			p.Err = d.ByName[named.Topic].CheckPartition(named)
		}
		if log := f.broker.StreamLog(stream); p.Err == nil && log.Exists() && prefix.Has(stream) {
			registered[f.register(named, stream, log)] = named
		}
	}
	if len(registered) == 0 {
		return
	}
	if d, err = f.Directory(ctx); err != nil {
		return // opening them reports it
	}
	for open, named := range registered {
		if rec := d.ByName[named.Topic]; rec.CheckPartition(named) == nil {
			open.record.CompareAndSwap(nil, &rec)
		}
	}
}
