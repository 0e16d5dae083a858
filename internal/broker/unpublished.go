package broker

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// listTime is how long a listing waits for another writer.
const listTime = 2 * time.Second

// Unpublished are the streams that have acknowledged rows which the catalog does not know yet.
type Unpublished struct {
	Last map[string]segment.Pos // by stream
	// Skipped are the shards whose owner could not be asked, and which may have such rows too.
	Skipped []segment.Shard
}

func (u *Unpublished) merge(other Unpublished) {
	for name, last := range other.Last {
		u.Last[name] = later(u.Last[name], last)
	}
	u.Skipped = append(u.Skipped, other.Skipped...)
}

// unpublished asks this process's writer, and the other owners if the session may.
func (s *Session) unpublished(ctx context.Context, q *StreamQuery) (Unpublished, error) {
	all := s.unpublishedHere(ctx, q)
	if s.role == RoleReader {
		incomplete, err := s.Incomplete(ctx)
		for _, o := range incomplete {
			if !o.Mirrored {
				all.Skipped = append(all.Skipped, o.Chain.Shard)
			}
		}
		return all, err
	}
	if !s.Forwards() {
		return all, nil
	}
	owners, rows, err := s.peers.readOwners(ctx)
	if err != nil {
		return all, err
	}
	others := map[string][]catalog.ChainRow{}
	for _, row := range rows {
		if !row.Closed && row.Term > 0 && !s.Owns(row.Chain) {
			others[owners[row.Chain]] = append(others[owners[row.Chain]], row)
		}
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for owner, rows := range others {
		asking.Go(func() {
			got := s.unpublishedAt(ctx, owner, rows, q)
			mu.Lock()
			defer mu.Unlock()
			all.merge(got)
		})
	}
	asking.Wait()
	slices.Sort(all.Skipped)
	all.Skipped = slices.Compact(all.Skipped)
	return all, nil
}

func (e *epoch) unpublishedHere(ctx context.Context, q *StreamQuery) Unpublished {
	here := Unpublished{Last: map[string]segment.Pos{}}
	for shard := range segment.Shard(e.shards) {
		log := e.logOf(segment.Chain{Epoch: e.number, Shard: shard})
		if !log.exists() {
			continue
		}
		ends, _, err := log.epoch.writer.StreamEnds(ctx, shard, 0)
		if err != nil && !Moved(err) {
			here.Skipped = append(here.Skipped, shard)
		}
		for name, last := range ends {
			if name > q.After && strings.HasPrefix(name, q.Prefix) && segment.CheckStream(name) == nil {
				here.Last[name] = log.pos(last)
			}
		}
	}
	return here
}

func (s *Session) unpublishedAt(ctx context.Context, owner string, rows []catalog.ChainRow, q *StreamQuery) (got Unpublished) {
	if owner != "" && !s.peers.silent(ctx, owner) {
		call, cancel := context.WithTimeout(ctx, listTime)
		defer cancel()
		if got, err := s.peers.remote.Unpublished(call, owner, s.caller, *q); err == nil {
			return got
		}
	}
	for i := range rows {
		if !s.leftNoRows(ctx, &rows[i]) || s.mayHaveMirrored(ctx, rows[i].Chain) {
			got.Skipped = append(got.Skipped, rows[i].Shard)
		}
	}
	return got
}
