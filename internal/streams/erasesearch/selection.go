package erasesearch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// selectedStreams is the streams of a Search, and the ends of their chains when it began.
type selectedStreams struct {
	query  Search
	topics topic.Prefix
	epochs []catalog.Topology
	chains map[segment.Chain]catalog.ChainRow

	streams []*searchedStream
	byName  map[string]*searchedStream
}

// searchedStream is the state of a search in one stream. One goroutine uses it at a time.
type searchedStream struct {
	catalog.Stream
	topic     string // empty unless it is a partition
	compacted bool   // now or earlier
	restored  bool   // it has rows that an undelete copied

	given *givenRows  // nil without positions or offsets
	next  segment.Pos // where a read of the stream starts

	matched, superseded rowSet
	uncertain           rowSet
	matchedLive         rowSet // matched, before the cleaned values were searched
	newest              newestKeys
	lastFound           segment.Pos
}

func (st *searchedStream) isPartition() bool { return st.topic != "" }

// selectStreams reads the chains first, so that every stream with a row before their ends is listed.
func (x *Searcher) selectStreams(ctx context.Context, q Search) (_ *selectedStreams, err error) {
	sel := &selectedStreams{query: q, byName: map[string]*searchedStream{}}
	if err := x.readChainEnds(ctx, sel); err != nil {
		return nil, err
	}
	if sel.topics, err = topic.LoadPrefix(ctx, x.cat); err != nil {
		return nil, err
	}
	undeletes, err := forgotten.LoadUndeletes(ctx, x.cat)
	if err != nil {
		return nil, err
	}
	err = x.eachSelected(ctx, sel, func(s *catalog.Stream) {
		st := &searchedStream{Stream: *s, given: q.givenRowsOf(s.Name)}
		if name, _, ok := sel.topics.Parse(s.Name); ok {
			st.topic = name
		}
		st.restored = undeletes.Added(s.Name, nil) || undeletes.MayHaveMissed(s.Name, nil)
		sel.streams, sel.byName[s.Name] = append(sel.streams, st), st
	})
	if err != nil {
		return nil, err
	}
	return sel, x.describePartitions(ctx, sel.streams)
}

// readChainEnds fails if the catalog lacks a slot that the bucket has.
func (x *Searcher) readChainEnds(ctx context.Context, sel *selectedStreams) error {
	rows, err := x.cat.Chains(ctx)
	if err != nil {
		return err
	}
	if sel.epochs, err = x.cat.Topologies(ctx); err != nil {
		return err
	}
	sel.chains = make(map[segment.Chain]catalog.ChainRow, len(rows))
	for i := range rows {
		c := rows[i].Chain
		if stream := sel.query.Stream; stream != "" && c != sel.chainOf(stream, c.Epoch) {
			continue
		}
		if sel.chains[c], err = x.cat.Chain(witness.Reading(ctx, c), c); err != nil {
			return err
		}
	}
	return nil
}

// chainOf returns the zero Chain for an unknown epoch.
func (sel *selectedStreams) chainOf(stream string, epoch segment.Epoch) segment.Chain {
	top := catalog.EpochIn(sel.epochs, epoch)
	if top == nil {
		return segment.Chain{}
	}
	return segment.Chain{Epoch: epoch, Shard: segment.ShardOf(stream, top.Shards)}
}

// eachSelected lists the selected streams as the catalog has them now.
func (x *Searcher) eachSelected(ctx context.Context, sel *selectedStreams, f func(*catalog.Stream)) error {
	q := &sel.query
	if q.Stream != "" {
		s, err := x.cat.Stream(ctx, q.Stream)
		if errors.Is(err, catalog.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		f(&s)
		return nil
	}
	for _, prefix := range q.Prefixes {
		err := streamops.EachStream(ctx, x.cat, prefix, "", func(s *catalog.Stream) (bool, error) {
			reserved := strings.HasPrefix(s.Name, "~")
			if !reserved && (!q.OnlyPartitions || sel.topics.Has(s.Name)) {
				f(s)
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// describePartitions applies the records of their topics.
func (x *Searcher) describePartitions(ctx context.Context, streams []*searchedStream) error {
	partitions := slices.DeleteFunc(slices.Clone(streams), func(st *searchedStream) bool { return !st.isPartition() })
	for page := range slices.Chunk(partitions, batchSize) {
		var keys []string
		for _, st := range page {
			keys = append(keys, topic.TopicKeys+st.topic)
		}
		slices.Sort(keys)
		records, err := statetable.GetStates(ctx, x.cat, slices.Compact(keys))
		if err != nil {
			return fmt.Errorf("look up the selected topics: %w", err)
		}
		for _, st := range page {
			record, exists := records[topic.TopicKeys+st.topic]
			if !exists {
				continue
			}
			var t struct {
				Import importwire.State `json:"import"`
			}
			if err := statetable.Decode(record, &t); err != nil {
				return err
			}
			st.compacted = topic.WasCompactedIn(map[string][]byte{record.Key: record.Value}, st.topic)
			st.restored = st.restored || forgotten.IsUndelete(t.Import.Source)
		}
	}
	return nil
}
