package streamops

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// FindEnds sets the missing End of each partition that can be read. That takes the bucket if a
// partition has changed since the last call, has no Tail, and its writer has not saved the end yet.
func (x *Measurement) FindEnds(ctx context.Context, partitions []*Backlog) error {
	var missing []*Backlog
	for _, b := range partitions {
		switch runs := b.Tail.runs; {
		case b.Tail.Failed:
			b.End = nil
		case b.End != nil:
		case len(runs) > 0 && runs[len(runs)-1].next > 0:
			b.End = &topic.End{Last: runs[len(runs)-1].last, Next: runs[len(runs)-1].next}
		default:
			missing = append(missing, b)
		}
	}
	bases, err := x.endBases(ctx, missing)
	if err != nil {
		return err
	}
	changed := map[string]*Backlog{}
	for _, b := range missing {
		if was, ok := x.m.lag.ends.get(b.Stream); ok && was.basis == bases[b.Stream] && (was.end != nil || x.effort != ReadAlways) {
			b.End = was.end
		} else {
			changed[b.Stream] = b
		}
	}
	finder := topic.Finder{Catalog: x.m.cat, Classes: x.m.classes, Prefix: x.prefix}
	if err := finder.Ends(ctx, slices.Sorted(maps.Keys(changed)), func(stream string, e topic.End) { changed[stream].End = &e }); err != nil {
		return err
	}
	var g errgroup.Group
	g.SetLimit(lagAtOnce)
	for stream, b := range changed {
		g.Go(func() error {
			if b.End == nil {
				if end, err := finder.End(ctx, stream); err == nil {
					b.End = &end
				} else if mayPass(ctx, err) {
					return context.Cause(ctx)
				}
			}
			x.m.lag.ends.put(stream, foundEnd{bases[stream], b.End}, 1)
			return nil
		})
	}
	return g.Wait()
}

func (x *Measurement) endBases(ctx context.Context, partitions []*Backlog) (map[string]endBasis, error) {
	bases := map[string]endBasis{}
	for page := range slices.Chunk(partitions, topic.Page) {
		var names, keys []string
		for _, b := range page {
			names, keys = append(names, b.Stream), append(keys, topic.EndKey(b.Stream), x.lossKey(b.Stream))
		}
		streams, err := x.m.cat.FindStreams(ctx, names)
		if err != nil {
			return nil, err
		}
		stored, err := statetable.GetStates(ctx, x.m.state, keys)
		if err != nil {
			return nil, err
		}
		for _, s := range streams {
			bases[s.Name] = endBasis{live: s.LiveFrom, last: s.Last}
		}
		for _, name := range names {
			bases[name] = endBasis{bases[name].live, bases[name].last, stored[topic.EndKey(name)].Version, stored[x.lossKey(name)].Version}
		}
	}
	return bases, nil
}

func (x *Measurement) lossKey(stream string) string {
	name, _, _ := x.prefix.Parse(stream)
	return topic.LossKey(name)
}

func (x *Measurement) loadLosses(ctx context.Context, page []*Backlog) error {
	var keys []string
	var affected []*Backlog
	for _, b := range page {
		if b.End != nil && b.End.Next >= topic.LossGap {
			keys, affected = append(keys, x.lossKey(b.Stream)), append(affected, b)
		}
	}
	stored, err := statetable.GetStates(ctx, x.m.state, keys)
	for i := 0; err == nil && i < len(affected); i++ {
		affected[i].losses, err = topic.LossesOf(ctx, prefetched{x.m.state, stored}, affected[i].Stream)
	}
	return err
}

// prefetched serves GetState from the result of one query.
type prefetched struct {
	catalog.StateStore
	records map[string]catalog.StateRecord
}

func (p prefetched) GetState(_ context.Context, key string) (catalog.StateRecord, error) {
	if r, ok := p.records[key]; ok {
		return r, nil
	}
	return catalog.StateRecord{}, catalog.ErrNotFound
}
