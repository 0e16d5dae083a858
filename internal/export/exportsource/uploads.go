package exportsource

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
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

// awaitSelected is AwaitUploads on a server. It waits only for the selected rows, because a token that may
// not flush has to wait until their writers upload them anyway.
func (s *Source) awaitSelected(ctx context.Context, q Query) ([]segment.Shard, error) {
	read := broker.PrefixRead{Prefix: q.Prefix, Since: q.Since, Until: q.Until}
	recent, err := s.caller.RecentRows(ctx, read)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(recent.Ends, func(c segment.Chain, _ segment.Seq) bool { return slices.Contains(recent.Unknown, c.Shard) })
	flushed := s.flush(ctx, recent.Ends)
	if err := s.awaitEnds(ctx, recent.Ends); err != nil {
		return nil, err
	}
	shards := append([]segment.Shard{}, recent.Unknown...)
	for c := range recent.Ends {
		shards = append(shards, c.Shard)
	}
	if len(recent.Undecided) > 0 && !flushed {
		// A Read reports an open transaction itself, but only once that is uploaded.
		later, err := s.caller.RecentRows(ctx, read)
		if err != nil {
			return nil, err
		}
		for _, shard := range recent.Undecided {
			if slices.Contains(later.Undecided, shard) || slices.Contains(later.Unknown, shard) {
				shards = append(shards, shard)
			}
		}
	}
	slices.Sort(shards)
	return slices.Compact(shards), nil
}

// flush reports whether the owners of some chains have confirmed an upload. That needs the admin scope, and a writer.
func (s *Source) flush(ctx context.Context, ends map[segment.Chain]segment.Seq) bool {
	if len(ends) == 0 || s.caller.Role() != broker.RoleWriter {
		return false
	}
	scope := broker.FlushScope{Shards: map[segment.Shard]bool{}}
	for c := range ends {
		scope.Shards[c.Shard] = true
	}
	ctx, cancel := context.WithTimeout(ctx, mirrorPatience)
	defer cancel()
	_, err := s.caller.Flush(ctx, scope)
	return err == nil && s.caller.Forwards()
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
