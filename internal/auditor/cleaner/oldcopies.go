package cleaner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// copySearch looks for uncleaned copies of the rows before tombstones. It lists the bucket, as a
// rebuild does, because a catalog that has lost commits does not know every object.
type copySearch struct {
	*shardPass
	byName map[string]*expiring
}

// expiring is a partition whose first groups of tombstones have no known older copy.
type expiring struct {
	*candidate
	groups int
}

func (s *copySearch) run(ctx context.Context) error {
	if len(s.byName) == 0 {
		return nil
	}
	streams, packs := map[string]bool{}, map[string]bool{}
	var newest time.Time
	oldest := s.timing.Now
	for name, e := range s.byName {
		if first := e.Tombstones[0].Cleaned; first.Before(oldest) {
			oldest = first
		}
		g := e.Tombstones[e.groups-1]
		if streams[segment.StreamPrefix(name)] = true; g.Cleaned.After(newest) {
			newest = g.Cleaned
		}
		for r := range e.refsThrough(g.Through) {
			packs[segment.PackChainPrefix(r.Chain)] = true
		}
	}
	objects, err := s.listCopies(ctx, streams, packs, oldest)
	if err == nil {
		err = s.checkKeptSlots(ctx)
	}
	for i := 0; i < len(objects) && err == nil; i++ {
		if objects[i].Modified.Sub(newest) <= s.copyWindow() {
			err = s.check(ctx, &objects[i])
		}
	}
	if err != nil {
		return fmt.Errorf("tombstones are kept, because the search for older values failed: %w", err)
	}
	return nil
}

// checkKeptSlots keeps the tombstones that follow a row in a kept slot.
func (s *copySearch) checkKeptSlots(ctx context.Context) error {
	kept, err := lostrows.ReadKept(ctx, s.Catalog, s.Classes)
	for name, e := range s.byName {
		for e.groups > 0 && kept.Holder(name, e.Tombstones[e.groups-1].Through.Next()) != "" {
			e.groups--
		}
	}
	return err
}

// mayHold reports whether an object without a readable footer can have rows of a stream.
func (s *shardPass) mayHold(key, stream string) bool {
	for _, e := range s.epochs {
		if strings.HasPrefix(key, segment.PackChainPrefix(segment.Chain{Epoch: e.Epoch, Shard: segment.ShardOf(stream, e.Shards)})) {
			return true
		}
	}
	return strings.HasPrefix(key, segment.StreamPrefix(stream))
}

// listCopies returns the objects under the prefixes of some streams and packs, in order. It includes
// those that the store omits from its listings, if the catalog tracks them.
func (s *shardPass) listCopies(ctx context.Context, streams, packs map[string]bool, cleaned time.Time) (objects []objstore.Info, _ error) {
	set, err := s.Classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, err
	}
	if objects, err = oldcopies.List(ctx, set.First(), streams, packs); err != nil {
		return nil, err
	}
	tracked, err := oldcopies.TrackedKeys(ctx, s.Catalog, oldcopies.SortedPrefixes(streams, packs))
	if err != nil {
		return nil, err
	}
	unlisted, err := oldcopies.FindUnlisted(ctx, set.First(), tracked, objects)
	if err != nil {
		return nil, err
	}
	objects = append(objects, unlisted...)
	if err := backdateMoved(ctx, set.First(), objects, cleaned, s.copyWindow()); err != nil {
		return nil, err
	}
	oldcopies.SortByKey(objects)
	return slices.DeleteFunc(objects, func(o objstore.Info) bool {
		_, err := segment.ParseKey(o.Key) // a rebuild ignores other keys
		return err != nil
	}), nil
}

// check keeps the tombstones that follow an unreferenced chunk of an object.
func (s *copySearch) check(ctx context.Context, o *objstore.Info) error {
	err := s.checkCopy(ctx, o.Key, func(c *segment.Chunk) bool {
		e := s.byName[c.Stream]
		if e == nil || e.isCurrent(o.Key, c) {
			return false
		}
		for n, g := range e.Tombstones[:s.retained(e.candidate)] {
			if !g.Through.Less(segment.Pos{Epoch: c.Epoch, Seq: c.First}) && o.Modified.Sub(g.Cleaned) <= s.copyWindow() {
				e.groups = min(e.groups, n)
				return true
			}
		}
		return false
	})
	if !objread.IsDamaged(err) {
		return err
	}
	for name, e := range s.byName {
		if s.mayHold(o.Key, name) {
			e.groups = 0
		}
	}
	return s.expedite(ctx, o.Key, 0)
}

// checkCopy expedites the deletion of an object if any of its chunks is old.
func (s *shardPass) checkCopy(ctx context.Context, key string, isOld func(*segment.Chunk) bool) error {
	set, err := s.Classes.Set(string(segment.ClassStandard))
	if err != nil {
		return err
	}
	if err := s.host.ChargeRead(ctx, segment.TailBytes); err != nil {
		return err
	}
	tail, err := objread.Footer(ctx, set.First(), objread.Object{Key: key})
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read the footer of %s: %w", key, err)
	}
	var bytes int64
	for i := range tail.Footer.Chunks {
		if c := &tail.Footer.Chunks[i]; isOld(c) {
			bytes += c.Stored
		}
	}
	if bytes == 0 {
		return nil
	}
	return s.expedite(ctx, key, bytes)
}

// isCurrent reports whether the catalog serves all live rows of a chunk from it.
func (p *candidate) isCurrent(key string, c *segment.Chunk) bool {
	first := slices.MaxFunc([]segment.Pos{{Epoch: c.Epoch, Seq: c.First}, p.Plan.LiveFrom, p.Plan.LiveIn(c.Epoch)}, segment.Pos.Compare)
	last := segment.Pos{Epoch: c.Epoch, Seq: c.Last}
	i, _ := slices.BinarySearchFunc(p.Plan.Refs, last, func(r catalog.Ref, at segment.Pos) int { return r.LastPos().Compare(at) })
	return last.Less(first) || i < len(p.Plan.Refs) && p.Plan.Refs[i].Key == key && !first.Less(p.Plan.Refs[i].FirstPos())
}

// expedite is expediteTracked with a warning about an object that no job will delete.
func (s *shardPass) expedite(ctx context.Context, key string, bytes int64) error {
	tracked, err := s.expediteTracked(ctx, key, bytes)
	if err != nil {
		return err
	}
	if !tracked {
		s.Logger.Warn("an untracked object may hold replaced or aborted records, so their tombstones and aborts are kept; run strandline auditor --once --sweep", "key", key)
	}
	return nil
}

// expediteTracked has an object rewritten now if other rows keep it alive. It reports whether a job will delete it.
func (s *shardPass) expediteTracked(ctx context.Context, key string, bytes int64) (tracked bool, _ error) {
	refs, err := s.Catalog.Liveness(ctx, key)
	if err != nil {
		return false, err
	}
	if len(refs) > 0 {
		s.result.Worked++
		return true, s.host.ExpireObject(ctx, key, bytes, true)
	}
	for _, duty := range []catalog.Duty{catalog.DutyReapCheck, catalog.DutyOrphan} {
		if _, err := s.Catalog.Marker(ctx, duty, key); !errors.Is(err, catalog.ErrNotFound) {
			return err == nil, err
		}
	}
	return false, nil
}
