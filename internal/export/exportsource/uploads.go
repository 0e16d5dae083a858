package exportsource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

const (
	// mirrorPatience is three times the default age at which a writer uploads a segment.
	mirrorPatience = 30 * time.Second
	mirrorPoll     = 250 * time.Millisecond
)

// AwaitUploads returns the shards whose acknowledged rows a following Read may lack. It calls flush
// once for each writer that may have such rows on its disk alone, and waits for mirrored rows.
func (s *Source) AwaitUploads(ctx context.Context, flush func(owner string) (uploaded bool)) ([]segment.Shard, error) {
	tops, err := s.catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	session, err := s.session(tops, readBytes)
	if err != nil {
		return nil, err
	}
	origins, err := session.Incomplete(ctx)
	if err != nil {
		return nil, err
	}
	shards, uploaded := []segment.Shard{}, map[string]bool{}
	for _, o := range origins {
		if o.Complete() {
			continue
		}
		if _, asked := uploaded[o.Owner]; !asked && o.Leased && o.Owner != "" {
			uploaded[o.Owner] = flush(o.Owner)
		}
		if !o.Leased || !uploaded[o.Owner] {
			shards = append(shards, o.Chain.Shard)
		}
	}
	ends, err := s.mirroredEnds(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up mirrored rows: %w", err)
	}
	maps.DeleteFunc(ends, func(c segment.Chain, _ segment.Seq) bool { return slices.Contains(shards, c.Shard) })
	if err := s.awaitEnds(ctx, ends); err != nil {
		return nil, err
	}
	for c := range ends {
		shards = append(shards, c.Shard)
	}
	slices.Sort(shards)
	return slices.Compact(shards), nil
}

func (s *Source) mirroredEnds(ctx context.Context) (map[segment.Chain]segment.Seq, error) {
	mirror := s.catalog.Mirror()
	ends := map[segment.Chain]segment.Seq{}
	if mirror.Known() == mirrortable.Unused {
		return ends, nil
	}
	status, err := mirror.Status(ctx)
	for _, e := range status.Extents {
		if e.Next > e.Base {
			ends[e.Chain] = max(ends[e.Chain], e.Next)
		}
	}
	return ends, err
}

// awaitEnds removes the chains that reach their end in time.
func (s *Source) awaitEnds(ctx context.Context, ends map[segment.Chain]segment.Seq) error {
	for deadline := time.Now().Add(mirrorPatience); len(ends) > 0; {
		rows, err := s.catalog.Chains(ctx)
		if err != nil {
			return err
		}
		for i := range rows {
			if rows[i].NextSeq >= ends[rows[i].Chain] {
				delete(ends, rows[i].Chain)
			}
		}
		if len(ends) == 0 || time.Now().After(deadline) {
			return nil
		}
		if err := wakeup.Sleep(ctx, mirrorPoll); err != nil {
			return err
		}
	}
	return nil
}
