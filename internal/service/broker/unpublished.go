package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// listTime is how long a listing waits for another writer.
const listTime = 2 * time.Second

// Unpublished are the streams that have acknowledged rows which the catalog does not know yet.
type Unpublished struct {
	Last map[string]segment.Pos // by stream
	// Skipped are the shards whose owner could not be asked, and which may have such rows too.
	Skipped []segment.Shard

	answered []segment.Chain // by their owners
}

func (u *Unpublished) merge(other Unpublished) {
	for name, last := range other.Last {
		u.Last[name] = later(u.Last[name], last)
	}
	u.Skipped = append(u.Skipped, other.Skipped...)
	u.answered = append(u.answered, other.answered...)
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
		log := e.LogOf(segment.Chain{Epoch: e.number, Shard: shard})
		if !log.Exists() {
			continue
		}
		ends, _, err := log.epoch.writer.StreamEnds(ctx, shard, 0)
		if err != nil && !Moved(err) {
			here.Skipped = append(here.Skipped, shard)
		}
		if err == nil {
			here.answered = append(here.answered, segment.Chain{Epoch: e.number, Shard: shard})
		}
		for name, last := range ends {
			if q.selects(name) {
				here.Last[name] = log.pos(last)
			}
		}
	}
	return here
}

func (s *Session) unpublishedAt(ctx context.Context, owner string, rows []catalog.ChainRow, q *StreamQuery) (got Unpublished) {
	if owner != "" && !s.peers.silent(ctx, owner) {
		call, cancel := context.WithTimeout(ctx, s.Delays().ForCatalog(listTime))
		defer cancel()
		if got, err := s.peers.remote.Unpublished(call, owner, s.caller, *q); err == nil {
			for i := range rows {
				got.answered = append(got.answered, rows[i].Chain)
			}
			return got
		}
	}
	for i := range rows {
		if !s.leftNoRows(ctx, &rows[i]) {
			got.Skipped = append(got.Skipped, rows[i].Shard)
		}
	}
	return got
}

func (q *StreamQuery) selects(name string) bool {
	return name > q.After && strings.HasPrefix(name, q.Prefix) && segment.CheckStream(name) == nil
}

// addMirrored adds the streams with mirrored rows in the chains whose owners did not respond.
func (s *Session) addMirrored(ctx context.Context, q *StreamQuery, to *Unpublished) error {
	if _, err := s.catalog.Now(ctx); err != nil { // see mirror.Source.Table
		return err
	}
	chains, err := s.mirroredChains(ctx)
	for _, c := range chains {
		if slices.Contains(to.answered, c.Chain) {
			continue
		}
		// Pieces list only the hashes of their streams.
		for row, err := range s.reader.ScanWithin(ctx, c.Chain, c.Base, coldload.Bounds{}) {
			if err != nil && s.role == RoleCommand { // only a server's skipped shards are reported
				return fmt.Errorf("list the streams with mirrored rows in shard %d: %w", c.Chain.Shard, err)
			}
			if err != nil {
				to.Skipped = slices.Compact(slices.Sorted(slices.Values(append(to.Skipped, c.Chain.Shard))))
				break
			}
			if q.selects(row.Stream) {
				to.Last[row.Stream] = later(to.Last[row.Stream], segment.Pos{Epoch: c.Chain.Epoch, Seq: row.Seq})
			}
		}
	}
	return err
}

// MirroredStreams returns the last mirrored row of each stream with a prefix, unless a part of the
// mirror cannot be read. It checks no rights.
func (b *Broker) MirroredStreams(ctx context.Context, prefix string) (last map[string]segment.Pos, complete bool) {
	found := Unpublished{Last: map[string]segment.Pos{}}
	err := b.As(Caller{}).addMirrored(ctx, &StreamQuery{Prefix: prefix}, &found)
	return found.Last, err == nil && len(found.Skipped) == 0
}
