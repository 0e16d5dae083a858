package coldload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// fewStreams is how many streams are cheaper to plan one by one than by listing a chain's refs.
const fewStreams = 4

// link tracks how far a stream's refs are known to have no hole.
type link struct {
	start, tip segment.Pos
	last       segment.Pos // the end of the linked refs; zero before the first
}

// links verifies, once per scan, that the refs of the chain's streams have no hole from next
// on. Rows that no ref serves were then trimmed, and later rewrites keep that true (I1).
//
// Refs are listed in bulk. The pages are not one snapshot, so a listing can only clear a
// stream; one that it does not clear is decided by its own plan.
func (sc *scan) links(ctx context.Context) error {
	if sc.linked {
		return nil
	}
	top, tops, err := sc.topology(ctx)
	if err != nil {
		return err
	}
	open, err := sc.liveStreams(ctx, top.Shards)
	for i := 0; i < len(tops) && err == nil; i++ {
		if tops[i].Epoch >= sc.chain.Epoch {
			err = sc.linkEpoch(ctx, &tops[i], open)
		}
	}
	if err != nil {
		return fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	for _, name := range slices.Sorted(maps.Keys(open)) {
		if err := sc.linksOf(ctx, name, open[name].start); err != nil {
			return err
		}
	}
	sc.linked = true
	return nil
}

// liveStreams lists the streams of the chain's shard that have live rows from next on.
func (sc *scan) liveStreams(ctx context.Context, shards uint32) (map[string]*link, error) {
	open := map[string]*link{}
	return open, sc.eachStream(ctx, func(s *catalog.Stream) {
		if start := later(sc.pos(sc.next), s.LiveFrom); !s.Last.Less(start) && segment.ShardOf(s.Name, shards) == sc.chain.Shard {
			open[s.Name] = &link{start: start, tip: s.Last}
		}
	})
}

// linkEpoch lists the chains of an epoch that many open streams pass through. Later epochs
// matter because a stream's first ref there names its last row in the scanned one.
func (sc *scan) linkEpoch(ctx context.Context, top *catalog.Topology, open map[string]*link) error {
	streams := make([]int, top.Shards)
	for name, l := range open {
		if l.tip.Epoch >= top.Epoch {
			streams[segment.ShardOf(name, top.Shards)]++
		}
	}
	for shard, n := range streams {
		chain, from := segment.Chain{Epoch: top.Epoch, Shard: segment.Shard(shard)}, segment.Seq(0)
		if chain == sc.chain {
			from = sc.next
		}
		for n > fewStreams {
			page, err := sc.reader.catalog.ChainRefs(ctx, chain, from, sc.reader.bulkPage())
			if err != nil {
				return err
			}
			if n -= sc.linkRefs(page, open); len(page) < sc.reader.bulkPage() {
				break
			}
			from = page[len(page)-1].Last + 1
		}
	}
	return nil
}

// linkRefs extends the open streams by the refs that link to them, and removes and counts the
// streams that are complete.
func (sc *scan) linkRefs(refs []catalog.Ref, open map[string]*link) (cleared int) {
	for i := range refs {
		ref := &refs[i]
		l := open[ref.Stream]
		if l == nil || ref.Dead(l.start) || !ref.Follows(later(l.start, l.last), l.last == segment.Pos{}) {
			continue
		}
		if l.last = ref.LastPos(); !l.last.Less(l.tip) || ref.Epoch > sc.chain.Epoch {
			delete(open, ref.Stream)
			cleared++
		}
	}
	return cleared
}

// linksOf plans one stream to the end of the chain, which fails at a hole.
func (sc *scan) linksOf(ctx context.Context, stream string, from segment.Pos) error {
	for {
		p, err := sc.reader.plan(ctx, stream, from, sc.pos(noSeq), false)
		if errors.Is(err, catalog.ErrNotFound) {
			return nil // it was forgotten
		}
		var trimmed *ReadError
		if isTrimmed(err) && errors.As(err, &trimmed) {
			from = trimmed.First // a trim or a watermark has moved its start
			continue
		}
		if err != nil {
			return err
		}
		if !p.More || len(p.Refs) == 0 {
			return nil
		}
		from = p.Refs[len(p.Refs)-1].LastPos().Next()
	}
}
