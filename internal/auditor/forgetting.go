package auditor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/probe"
	"github.com/strandline/strandline/segment"
)

// forgetAtOnce bounds the streams in memory. Each such group costs one footer read per pack.
const forgetAtOnce = 100_000

// forgetIfDue forgets finished streams once per day, or twice per GCMaxAge if that is sooner, and
// continues an erasure that was interrupted.
func (a *Auditor) forgetIfDue(ctx context.Context, wanted bool) error {
	every := min((a.cfg.GCMaxAge+1)/2, DefaultSweepEvery)
	err := a.periodically(ctx, "forget", every, wanted, a.forgetFinished)
	if err == nil {
		_, err = a.eraseNames(ctx)
	}
	if err != nil {
		return fmt.Errorf("forget finished streams: %w", err)
	}
	return nil
}

// forgetFinished keeps young streams, so that reads of them still get an exact error.
func (a *Auditor) forgetFinished(ctx context.Context, renew func() error) error {
	f, err := a.newFinished(ctx)
	if err != nil {
		return err
	}
	now, err := a.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	for after, more := "", true; more; {
		page, err := a.Catalog.Streams(ctx, after, scanPage)
		for i := 0; err == nil && i < len(page); i++ {
			if after = page[i].Name; now.Sub(page[i].Created) >= a.cfg.GCMaxAge/2 {
				err = f.consider(ctx, &page[i])
			}
		}
		if more = len(page) == scanPage; err == nil && len(f.streams) > 0 && (!more || len(f.streams) >= forgetAtOnce) {
			err = f.forgetUnused(ctx, renew)
		}
		if err == nil && more {
			err = renew()
		}
		if err != nil {
			return err
		}
	}
	return forgotten.MergeDeletions(ctx, a.Catalog, now, a.cfg.GCMaxAge/2)
}

// finished collects streams that have no live row and no row in a slot. It is then narrowed down
// to those that nothing else depends on.
type finished struct {
	*locator
	watermarks map[segment.Chain]segment.Seq
	storedFrom map[segment.Chain]segment.Seq
	streams    map[string]catalog.Stream
	reason     forgotten.Reason
}

func (a *Auditor) newFinished(ctx context.Context) (*finished, error) {
	f := &finished{
		locator: a.newLocator(), watermarks: map[segment.Chain]segment.Seq{},
		storedFrom: map[segment.Chain]segment.Seq{}, streams: map[string]catalog.Stream{},
	}
	rows, err := a.Catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		f.watermarks[rows[i].Chain] = rows[i].WatermarkSeq
	}
	f.epochs, err = a.Catalog.Topologies(ctx)
	return f, err
}

func (f *finished) chainOf(s *catalog.Stream) (segment.Chain, bool) {
	top := catalog.EpochIn(f.epochs, s.Last.Epoch)
	if top == nil {
		return segment.Chain{}, false
	}
	return segment.Chain{Epoch: top.Epoch, Shard: segment.ShardOf(s.Name, top.Shards)}, true
}

func (f *finished) consider(ctx context.Context, s *catalog.Stream) error {
	c, ok := f.chainOf(s)
	if !ok || !isUserStream(s.Name) || !s.Last.Less(catalog.EffectiveLiveFrom(s.LiveFrom, c, f.watermarks[c])) {
		return nil
	}
	whole := catalog.DeleteStream(*s)
	through, err := f.deletedThrough(ctx, &whole)
	if err != nil {
		return err
	}
	for _, c := range slices.SortedFunc(maps.Keys(through), byEpoch) {
		if from, err := f.firstStored(ctx, c); err != nil || from <= through[c] {
			return err
		}
	}
	f.streams[s.Name] = *s
	return nil
}

func isUserStream(name string) bool { return segment.CheckStream(name) == nil }

func byEpoch(a, b segment.Chain) int { return cmp.Compare(a.Epoch, b.Epoch) }

// firstStored returns the lowest seq that a slot of the chain can hold in any bucket. That
// includes void slots, which may begin before their predecessor.
func (f *finished) firstStored(ctx context.Context, c segment.Chain) (segment.Seq, error) {
	if from, ok := f.storedFrom[c]; ok {
		return from, nil
	}
	row, err := f.Catalog.Chain(ctx, c)
	if err != nil {
		return 0, err
	}
	slots, err := f.Catalog.Slots(ctx, c, row.Trimmed, scanPage)
	if err != nil {
		return 0, err
	}
	from := row.NextSeq
	for i := range slots {
		// A void slot without seqs could not be read, so it may hold any row.
		if s := &slots[i]; s.First < s.Next || s.Void && s.Next == 0 {
			from = min(from, s.First)
		}
	}
	f.storedFrom[c] = from
	return from, nil
}

// forgetUnused empties the collection. Markers are listed before objects, because a teardown
// passes its objects on to reap-checks.
func (f *finished) forgetUnused(ctx context.Context, renew func() error) error {
	defer clear(f.streams)
	for _, keep := range []func(context.Context) error{f.keepStranded, f.keepMarked, f.keepWithCursors, f.keepPartitions, f.keepInKeptSlots} {
		if err := keep(ctx); err != nil || len(f.streams) == 0 {
			return err
		}
	}
	if err := f.keepStored(ctx, renew); err != nil {
		return err
	}
	return f.forgetAll(ctx)
}

func (f *finished) forgetAll(ctx context.Context) error {
	if len(f.streams) == 0 {
		return nil
	}
	if err := f.witness.Check(ctx); err != nil {
		return err
	}
	n, err := forgotten.Forget(ctx, f.Catalog, sortedValues(f.streams), f.reason)
	f.ledger.count(string(catalog.DutyGC), "streams forgotten", n)
	if err != nil {
		return err
	}
	return streamops.ForgetEnds(ctx, f.Catalog, f.streams)
}

func (f *finished) keepPartitions(ctx context.Context) error {
	return streamops.ExcludePartitions(ctx, f.Catalog, f.streams)
}

func (f *finished) keepInKeptSlots(ctx context.Context) error {
	kept, err := lostrows.ReadKept(ctx, f.Catalog, f.Classes)
	f.keepIf(func(s *catalog.Stream) bool { return kept.Holder(s.Name, segment.Pos{Epoch: s.Last.Epoch + 1}) != "" })
	return err
}

// keepShardOf keeps every stream that a pack can hold.
func (f *finished) keepShardOf(pack string) error {
	k, err := segment.ParseKey(pack)
	if err != nil {
		return err
	}
	top := catalog.EpochIn(f.epochs, k.Chain.Epoch)
	if top == nil {
		return catalog.NoTopology(k.Chain.Epoch)
	}
	f.keepIf(func(s *catalog.Stream) bool { return segment.ShardOf(s.Name, top.Shards) == k.Chain.Shard })
	return nil
}

func (f *finished) keepIf(keep func(s *catalog.Stream) bool) {
	maps.DeleteFunc(f.streams, func(_ string, s catalog.Stream) bool { return keep(&s) })
}

// keepStranded keeps the streams of shards whose rows may still be salvaged. Each would need a
// record by name in its place.
func (f *finished) keepStranded(ctx context.Context) error {
	failovers, err := stranded.List(ctx, f.Catalog)
	for i := range failovers {
		if top := catalog.EpochIn(f.epochs, failovers[i].Epoch); top != nil {
			f.keepIf(func(s *catalog.Stream) bool { return segment.ShardOf(s.Name, top.Shards) == failovers[i].Shard })
		}
	}
	return err
}

func (f *finished) keepMarked(ctx context.Context) error {
	marked := map[string]bool{}
	for _, d := range []catalog.Duty{catalog.DutyTeardown, catalog.DutyPurge} {
		if err := f.markersOf(ctx, d, func(m catalog.Marker) { marked[m.ID] = true }); err != nil {
			return err
		}
	}
	f.keepIf(func(s *catalog.Stream) bool { return marked[catalog.StreamID(s.ID)] })
	return nil
}

// keepWithCursors needs no lock: a cursor that is created later starts after the last row.
func (f *finished) keepWithCursors(ctx context.Context) error {
	return streamops.EachCursor(ctx, f.Catalog, func(stream string, _ segment.Pos, _ catalog.StateChange) error {
		delete(f.streams, stream)
		return nil
	})
}

// keepStored keeps the streams of which an object may hold a row. Like a purge, it lists intents,
// then refs, then reap-checks.
func (f *finished) keepStored(ctx context.Context, renew func() error) error {
	keys := map[string]segment.Class{}
	if err := f.addUploads(ctx, keys); err != nil {
		return err
	}
	if err := f.keepWithObjectRefs(ctx, renew); err != nil {
		return err
	}
	err := f.eachObject(ctx, segment.PackPrefix, func(page []catalog.LiveRef) error {
		for i := range page {
			keys[page[i].Key] = page[i].Class
		}
		return renew()
	})
	if err == nil {
		err = f.markersOf(ctx, catalog.DutyReapCheck, func(m catalog.Marker) { keys[m.ID] = m.Class })
	}
	if err != nil {
		return err
	}
	prefixes, chains := map[string]bool{}, map[segment.Chain]bool{}
	for key := range keys {
		prefixes[key[:strings.LastIndexByte(key, '/')+1]] = true
	}
	f.keepIf(func(s *catalog.Stream) bool { return prefixes[segment.StreamPrefix(s.Name)] })
	ends := make(map[string]segment.Pos, len(f.streams))
	for name, s := range f.streams {
		ends[name] = s.Last.Next()
		for i := range f.epochs {
			if t := &f.epochs[i]; t.Epoch <= s.Last.Epoch {
				chains[segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(name, t.Shards)}] = true
			}
		}
	}
	packs := slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), func(key string) bool {
		k, err := segment.ParseKey(key)
		return err != nil || k.Kind != segment.KeyPack || !chains[k.Chain]
	})
	for page := range slices.Chunk(packs, scanPage) {
		if err := cmp.Or(f.keepPacked(ctx, page, keys, ends), renew()); err != nil {
			return err
		}
	}
	return nil
}

// keepWithObjectRefs keeps the streams that still have refs to their own objects. The catalog's
// check for refs is not enough, because another auditor may retire expired ones just before it.
func (f *finished) keepWithObjectRefs(ctx context.Context, renew func() error) error {
	names := make(map[int64]string, len(f.streams))
	for name, s := range f.streams {
		names[s.ID] = name
	}
	return f.eachObject(ctx, segment.ObjPrefix, func(page []catalog.LiveRef) error {
		for i := range page {
			delete(f.streams, names[page[i].StreamID])
		}
		return renew()
	})
}

func (f *finished) keepPacked(ctx context.Context, packs []string, classes map[string]segment.Class, ends map[string]segment.Pos) error {
	var mu sync.Mutex
	return forEach(ctx, f.cfg.Concurrency, packs, func(key string) error {
		store, err := f.footerStore(ctx, classes[key])
		if err != nil {
			return err
		}
		stored, err := probe.StoredBefore(ctx, store, key, ends)
		mu.Lock()
		defer mu.Unlock()
		if objread.IsDamaged(err) {
			f.Logger.Warn("the finished streams of one shard are kept, because a pack is corrupt; run strandline fsck", "key", key, "error", err)
			return f.keepShardOf(key)
		}
		for name := range stored {
			delete(f.streams, name)
		}
		return err
	})
}

// addUploads adds the keys of uncommitted uploads. A pack that was announced more than a read
// grace ago may have been planned while the rows were live, so it keeps all streams of its shard.
func (f *finished) addUploads(ctx context.Context, keys map[string]segment.Class) error {
	grace, err := f.readGrace(ctx)
	if err != nil {
		return err
	}
	now, err := f.Catalog.Now(ctx)
	if err != nil {
		return err
	}
	return f.eachIntent(ctx, "", func(in *catalog.Intent) {
		if in.State == catalog.IntentBurned {
			return
		}
		keys[in.Key] = in.Class
		k, err := segment.ParseKey(in.Key)
		if top := catalog.EpochIn(f.epochs, k.Chain.Epoch); err == nil && top != nil && k.Kind == segment.KeyPack && now.Sub(in.Announced) > grace {
			f.keepIf(func(s *catalog.Stream) bool { return segment.ShardOf(s.Name, top.Shards) == k.Chain.Shard })
		}
	})
}

func (a *Auditor) eachIntent(ctx context.Context, prefix string, visit func(*catalog.Intent)) error {
	for after := prefix; ; {
		page, err := a.Catalog.Intents(ctx, after, scanPage)
		for i := range page {
			if after = page[i].Key; !strings.HasPrefix(after, prefix) {
				return err
			}
			visit(&page[i])
		}
		if err != nil || len(page) < scanPage {
			return err
		}
	}
}
