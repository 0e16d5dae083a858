package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// placement maps each bucket of the target to its objects, by key.
type placement map[*objstore.Store]map[string]*snapshot.Object

// placedObject is an object and the bucket that needs it.
type placedObject struct {
	*snapshot.Object
	to *objstore.Store
}

// copySnapshot copies nothing until the buckets, the catalog and the backup's listing have passed their checks.
func (r *restore) copySnapshot(ctx context.Context) error {
	if r.stage != stageCopying {
		r.reportStart()
		return nil
	}
	m, err := r.loadSnapshot(ctx)
	if err != nil {
		return err
	}
	r.generation = m.Generation
	places, err := r.place(m)
	if err != nil {
		return err
	}
	pending, err := r.findPending(ctx, places)
	if err != nil {
		return err
	}
	if err := r.checkBeforeCopy(ctx, pending); err != nil {
		return err
	}
	r.reportStart()
	r.record.Skipped = slices.DeleteFunc(m.lostInSource(), func(d rebuild.Damaged) bool { return !r.Filter.Needs(d.Key) })
	if err := r.writeRecord(ctx); err != nil {
		return err
	}
	if err := ReserveOffsets(ctx, r.target.Classes); err != nil {
		return err
	}
	if err := r.copyObjects(ctx, pending); err != nil {
		return err
	}
	if err := r.checkCopied(ctx, places); err != nil {
		return err
	}
	if err := r.markLostTrims(ctx); err != nil {
		return err
	}
	unsearched := rebuild.DeleteUnsearched
	if r.IncludeUnsearched {
		unsearched = rebuild.IncludeUnsearched
	}
	if err := r.from.CarryErasures(ctx, m, r.target.Classes, unsearched, r.Concurrency); err != nil {
		return fmt.Errorf("%w; run the same command again to continue", err)
	}
	return r.markCopied(ctx)
}

// markLostTrims makes the rebuild treat an omitted trim record as corrupt. Nothing else shows that it existed.
func (r *restore) markLostTrims(ctx context.Context) error {
	for _, d := range r.record.Skipped {
		if strings.HasPrefix(strings.TrimPrefix(d.Key, DataPrefix), segment.TrimsPrefix) {
			return putUnlessExists(ctx, r.home, rebuild.LostTrimsKey, []byte("The restore omitted a trim record.\n"))
		}
	}
	return nil
}

func (r *restore) loadSnapshot(ctx context.Context) (*Manifest, error) {
	if r.result.Resumed {
		m, err := r.from.Choose(ctx, Choice{ID: r.record.Snapshot.ID})
		if err != nil {
			return nil, fmt.Errorf("continue the restore in %s: %w; another snapshot needs an empty prefix", r.home.Name(), err)
		}
		return m, nil
	}
	m, err := r.from.Choose(ctx, r.Choice)
	if err == nil {
		r.record = r.newRecord(m)
	}
	return m, err
}

// place pairs the buckets of each class in order. If the target has fewer, its last one also gets the
// slots that only the remaining replicas had.
func (r *restore) place(m *Manifest) (placement, error) {
	places, seen := placement{}, map[string]int{}
	targets := make([]*objstore.Store, len(m.Buckets))
	for i, b := range m.Buckets {
		set, err := r.target.Classes.Set(b.Class)
		if err != nil {
			return nil, fmt.Errorf("snapshot %s needs an empty bucket for each of its classes: %w", m.ID, err)
		}
		targets[i] = set[min(seen[b.Class], len(set)-1)]
		seen[b.Class]++
		places[targets[i]] = map[string]*snapshot.Object{}
	}
	for i := range m.Objects {
		o := &m.Objects[i]
		objects := places[targets[o.Bucket]]
		best := objects[o.Key] == nil || wasCorrupt(*objects[o.Key])
		if best && o.Key != segment.StampKey() && r.Filter.Needs(o.Key) {
			objects[o.Key] = o
		}
	}
	return places, nil
}

// findPending returns what the target lacks. It refuses any object that this restore did not write.
func (r *restore) findPending(ctx context.Context, places placement) (pending []placedObject, _ error) {
	started := r.recordETag != ""
	for _, store := range r.buckets {
		lacking := maps.Clone(places[store])
		for info, err := range relayobject.Skip(store.List(ctx, "", "")) {
			if err != nil {
				return nil, fmt.Errorf("list %s: %w", store.Name(), err)
			}
			if strings.HasPrefix(info.Key, segment.DoctorPrefix) {
				continue
			}
			o := places[store][info.Key]
			copied := o != nil && o.Size == info.Size
			own := copied || slices.Contains([]string{rebuild.RestoreKey, rebuild.LostTrimsKey, rebuild.ErasuresKey, unusedMirrorKey(), segment.StampKey()}, info.Key)
			if !started || !own {
				return nil, fmt.Errorf("%w: %s holds other objects, such as %q; choose an empty prefix for --store, or a new --dir", ErrTargetInUse, store.Name(), info.Key)
			}
			delete(lacking, info.Key)
		}
		for _, key := range slices.Sorted(maps.Keys(lacking)) {
			pending = append(pending, placedObject{lacking[key], store})
		}
	}
	return pending, nil
}

func (r *restore) checkBeforeCopy(ctx context.Context, pending []placedObject) error {
	if err := r.checkCatalog(ctx); err != nil {
		return err
	}
	var checks []func() error
	if !r.SkipDamaged {
		checks = append(checks, func() error { return r.checkBackupHas(ctx, pending) })
	}
	if r.target.CheckBuckets != nil {
		checks = append(checks, func() error { return r.target.CheckBuckets(ctx) })
	}
	// Neither cancels the other, so that the bucket check deletes its test object.
	return objcopy.Each(ctx, r.Concurrency, slices.Values(checks), func(_ context.Context, check func() error) error { return check() })
}

func (r *restore) checkBackupHas(ctx context.Context, pending []placedObject) error {
	objects := make([]snapshot.Object, len(pending))
	for i, p := range pending {
		objects[i] = *p.Object
	}
	damaged, err := r.from.checkSizes(ctx, objects, r.Work)
	if err != nil || len(damaged) == 0 {
		return err
	}
	return r.damagedCopy(damaged[0])
}

func (r *restore) damagedCopy(d rebuild.Damaged) error {
	return fmt.Errorf("%w: snapshot %s needs %s, but %s; run strandline backup verify %s --deep --snapshot %[2]s, then restore another snapshot into an empty prefix, or pass --skip-damaged to restore the rest",
		ErrDamaged, r.record.Snapshot.ID, d.Key, d.Reason, r.from.Store.Name())
}

// identifiesDeployment reports whether a rebuild takes a key as evidence of a deployment. Those are
// copied last, for releases that do not know rebuild.RestoreKey.
func identifiesDeployment(key string) bool {
	k, err := segment.ParseKey(key)
	return err == nil && (k.Kind == segment.KeyWitness || k.Kind == segment.KeyTopology)
}

func (r *restore) copyObjects(ctx context.Context, pending []placedObject) error {
	var first, last []placedObject
	var size int64
	for _, p := range pending {
		size += p.Size
		if identifiesDeployment(p.Key) {
			last = append(last, p)
		} else {
			first = append(first, p)
		}
	}
	r.announce(fmt.Sprintf("Copying %s (%s)", printable.Count(len(pending), "object"), printable.Bytes(size)))
	r.Meter.Start(int64(len(pending)), size)
	reader := r.from.newCopyReader(r.Work)
	var mu sync.Mutex
	copyOne := func(ctx context.Context, p placedObject) error {
		damage, err := confirmCopyDamage(func() error { return reader.copyTo(ctx, *p.Object, p.to) })
		if err != nil {
			return fmt.Errorf("%w; run the same command again to continue", err)
		}
		if damage != "" {
			if err := r.from.checkNotPruned(ctx, r.record.Snapshot.ID); err != nil {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		return r.count(p, damage)
	}
	if err := objcopy.Each(ctx, r.Concurrency, slices.Values(first), copyOne); err != nil {
		return err
	}
	return objcopy.Each(ctx, r.Concurrency, slices.Values(last), copyOne)
}

func (r *restore) count(p placedObject, damage string) error {
	if damage == "" {
		r.result.CopiedObjects++
		r.result.CopiedBytes += p.Size
		return nil
	}
	damaged := rebuild.Damaged{Key: DataKey(*p.Object), Reason: damage}
	if !r.SkipDamaged {
		return r.damagedCopy(damaged)
	}
	r.record.Skipped = append(r.record.Skipped, damaged)
	return nil
}

// checkCopied notices a process that wrote or deleted in the target meanwhile, and records what was skipped.
func (r *restore) checkCopied(ctx context.Context, places placement) error {
	pending, err := r.findPending(ctx, places)
	if err != nil {
		return err
	}
	r.record.Skipped = sortDamaged(r.record.Skipped)
	for _, p := range pending {
		if _, skipped := slices.BinarySearchFunc(r.record.Skipped, rebuild.Damaged{Key: DataKey(*p.Object)}, byDamagedKey); !skipped {
			return fmt.Errorf("%w: %s was copied, but %s does not list it; stop whatever deletes there, and run the same command again", objstore.ErrConflict, p.Key, p.to.Name())
		}
	}
	if len(pending) == 0 {
		return nil
	}
	return r.writeRecord(ctx)
}
