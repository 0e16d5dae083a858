package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// scanMirrorFrom is how many partitions justify one scan of the mirror instead of queries for each.
const scanMirrorFrom = 200

// extent is a partition's visible records, as any process finds them.
type extent struct {
	partitionView
	start int64 // -1 if it is unknown
	lost  error // why the first row cannot be read
	// unconfirmed is why acknowledged records may follow the end; see broker.Broker.UnconfirmedEnds.
	unconfirmed error
}

func eachExtent(all []extent, f func(i int, e *extent) error) error {
	var g errgroup.Group
	g.SetLimit(describeAtOnce)
	for i := range all {
		g.Go(func() error { return f(i, &all[i]) })
	}
	return g.Wait()
}

// findEnds shares its requests between the partitions, except those that may end in the mirror.
func (s *Session) findEnds(ctx context.Context, prefix topic.Prefix, streams []string) ([]extent, error) {
	unconfirmed, err := s.broker.UnconfirmedEnds(ctx, streams)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	ends := map[string]topic.End{}
	var mirrored map[string]segment.Pos
	together := !s.broker.Mirrors()
	if !together && len(streams) >= scanMirrorFrom { // before the catalog, so that an upload in between hides no row
		mirrored, together = s.broker.MirroredStreams(ctx, string(prefix))
	}
	if together {
		cold := slices.DeleteFunc(slices.Clone(streams), func(stream string) bool {
			log := s.broker.StreamLog(stream)
			return mirrored[stream] != (segment.Pos{}) || log.Exists() && log.Topics().Loaded(stream)
		})
		finder := topic.Finder{Catalog: s.broker.Catalog(), Classes: s.broker.Parts().Classes, Prefix: prefix}
		if err := finder.Ends(ctx, cold, func(stream string, e topic.End) {
			mu.Lock()
			defer mu.Unlock()
			ends[stream] = e
		}); err != nil {
			return nil, err
		}
	}
	all := make([]extent, len(streams))
	return all, eachExtent(all, func(i int, e *extent) (err error) {
		end, found := ends[streams[i]]
		if !found {
			end, err = s.recordedEnd(ctx, prefix, streams[i])
		}
		e.unconfirmed = unconfirmed[streams[i]]
		e.stream, e.start, e.end, e.StreamView = streams[i], -1, end, s.caller.View(streams[i], end.Last)
		return err
	})
}

func (s *Service) findStarts(ctx context.Context, all []extent) error {
	var searches []startSearch
	for i := range all {
		if e := &all[i]; e.end.Last != (segment.Pos{}) {
			searches = append(searches, startSearch{partition: &partition{stream: e.stream, bookmarkLimit: 1}, end: e.end, offset: &e.start})
		}
	}
	for page := range slices.Chunk(searches, topic.Page) {
		if err := s.readStarts(ctx, page); err != nil {
			return err
		}
	}
	return eachExtent(all, func(_ int, e *extent) error {
		if e.start >= 0 {
			return nil
		}
		first, err := e.first(ctx)
		if e.start = first.offset; Unreadable(err) {
			e.start, e.lost, err = -1, err, nil
		}
		return err
	})
}

// Seek is a place in any partition.
type Seek struct {
	// Time selects the first record that is not older, or the end if there is none.
	Time time.Time
	// Offset applies without a Time. It can be Earliest or Latest, and is clamped to those.
	Offset int64
}

// SeekOffsets returns an offset for each partition, on any process. It takes every acknowledged
// record into account, or fails. The partitions must exist.
func (s *Session) SeekOffsets(ctx context.Context, partitions []Partition, to Seek) ([]int64, error) {
	grant, err := s.caller.Grant(adminToken)
	if err != nil {
		return nil, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	streams, shards := make([]string, len(partitions)), map[segment.Shard]bool{}
	for i, p := range partitions {
		streams[i] = prefix.Stream(p.Topic, p.Index)
		if err := grant.Check(broker.OnPartition(p.Topic, streams[i])); err != nil {
			return nil, err
		}
		shards[s.caller.ChainOf(streams[i]).Shard] = true
	}
	var unpublished error // matters only to a search that reaches the end
	if to != (Seek{Offset: Earliest}) {
		unpublished = s.caller.PublishShards(ctx, shards)
	}
	if failed, ok := errors.AsType[*broker.UnreachableError](unpublished); ok { // clients would take the outcome for unknown
		unpublished = fmt.Errorf("%w: %s", broker.ErrUnpublished, failed.Error())
	}
	all, err := s.findEnds(ctx, prefix, streams)
	if err == nil && to.Time.IsZero() && to.Offset != Latest {
		err = s.findStarts(ctx, all)
	}
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, len(all))
	return offsets, eachExtent(all, func(i int, e *extent) (err error) {
		if offsets[i], err = e.find(ctx, to); err != nil {
			return fmt.Errorf("search stream %q: %w", e.stream, err)
		}
		if offsets[i] < 0 || offsets[i] > e.end.Next {
			offsets[i], err = e.end.Next, cmp.Or(unpublished, e.unconfirmed)
		}
		return err
	})
}

// find returns -1 for the end.
func (e *extent) find(ctx context.Context, to Seek) (int64, error) {
	switch {
	case !to.Time.IsZero():
		found, err := e.firstSince(ctx, max(to.Time.UnixMilli(), 0))
		return found.offset, err
	case to.Offset == Earliest:
		return e.start, e.lost
	case to.Offset == Latest:
		return -1, nil
	}
	return max(to.Offset, e.start), nil
}
