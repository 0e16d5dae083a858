package erasesearch

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// targetsOf returns the streams with found rows, and those with rows that the search could not see:
// erased, deleted, expired or cleaned ones. It follows the search, which a trim may have overtaken.
func (x *Searcher) targetsOf(ctx context.Context, sel *selectedStreams) (w erasure.Work, _ error) {
	cleaned, err := x.cleanedPartitions(ctx, sel)
	if err != nil {
		return w, err
	}
	chains, err := x.cat.Chains(ctx)
	if err != nil {
		return w, err
	}
	masks, err := x.masksOf(ctx, sel)
	if err != nil {
		return w, err
	}
	expired := map[segment.Chain]bool{}
	for i := range chains {
		expired[chains[i].Chain] = chains[i].WatermarkSeq > 0
	}
	err = x.eachSelected(ctx, sel, func(s *catalog.Stream) {
		var last segment.Pos
		if st := sel.byName[s.Name]; st != nil {
			last = st.lastFound
		}
		mayHaveExpired := false
		for i := range sel.epochs {
			c := sel.chainOf(s.Name, sel.epochs[i].Epoch)
			mayHaveExpired = mayHaveExpired || expired[c] && c.Epoch <= s.Last.Epoch
			if seq := masks[c].Of(s.Name).Last(); seq != 0 {
				last = segment.Later(last, segment.Pos{Epoch: c.Epoch, Seq: seq})
			}
		}
		t := erasure.Target{Stream: erasure.TagOf(s.Name), Before: s.LiveFrom, Replaced: cleaned[s.Name]}
		if t.Replaced {
			last = segment.Later(last, s.Last)
		}
		if mayHaveExpired || segment.Later(last, t.Before) != (segment.Pos{}) {
			w.Add(s, t, last, chains)
		}
	})
	if err != nil {
		return w, err
	}
	err = x.abbreviate(ctx, sel, &w)
	return w, err
}

// abbreviate lists every target until no auditor of release 0.7.0 can run.
func (x *Searcher) abbreviate(ctx context.Context, sel *selectedStreams, w *erasure.Work) error {
	if !w.IsLong() {
		return nil
	}
	level, err := formatlevel.Read(ctx, x.cat)
	if err != nil {
		return err
	}
	if level < formatlevel.Release08 {
		return nil
	}
	own := map[erasure.Tag]bool{}
	for _, st := range sel.streams {
		if st.lastFound != (segment.Pos{}) {
			own[erasure.TagOf(st.Name)] = true
		}
	}
	w.Abbreviate(sel.query.Prefixes, func(stream erasure.Tag) bool { return own[stream] })
	return nil
}

// masksOf reads the stored masks, which can be newer than those of the process's cache.
func (x *Searcher) masksOf(ctx context.Context, sel *selectedStreams) (map[segment.Chain]*erasure.Mask, error) {
	masks, stored := map[segment.Chain]*erasure.Mask{}, erasure.NewCache(x.cat)
	for i := range sel.epochs {
		for shard := range segment.Shard(sel.epochs[i].Shards) {
			c := segment.Chain{Epoch: sel.epochs[i].Epoch, Shard: shard}
			if _, selected := sel.chains[c]; !selected {
				continue
			}
			var err error
			if masks[c], err = stored.Mask(ctx, c); err != nil {
				return nil, err
			}
		}
	}
	return masks, nil
}

// cleanedPartitions returns those whose older copies can have replaced values or aborted records.
func (x *Searcher) cleanedPartitions(ctx context.Context, sel *selectedStreams) (map[string]bool, error) {
	cleaned := map[string]bool{}
	if !slices.ContainsFunc(sel.streams, (*searchedStream).isPartition) {
		return cleaned, nil
	}
	var deployment topic.CompactedList
	if _, err := deployment.Load(ctx, x.cat); err != nil {
		return nil, err
	}
	mayBeCleaned := func(st *searchedStream) bool { return st.compacted || st.isPartition() && deployment.Transactions }
	return cleaned, eachCleanedRef(ctx, x.cat, sel.streams, mayBeCleaned, func(ref *catalog.Ref) { cleaned[ref.Stream] = true })
}
