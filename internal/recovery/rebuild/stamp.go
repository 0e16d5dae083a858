package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// bucket is a store and its deployment ID object.
type bucket struct {
	*objstore.Store
	class   segment.Class
	primary bool
	stamp   segment.Stamp // zero if it is missing or corrupt
	etag    string
	omitted []string // keys that a scan found although its listing lacked them
}

func (b *bucket) readStamp(ctx context.Context) (err error) {
	b.stamp, b.etag, err = readRecord(ctx, b.Store, segment.StampKey(), segment.DecodeStamp)
	if errors.Is(err, objstore.ErrNotFound) || isDamage(err) {
		b.stamp = segment.Stamp{}
		return nil
	}
	return err
}

// readStamps checks that the buckets belong to one deployment and picks the next generation.
func (r *run) readStamps(ctx context.Context) error {
	if _, err := r.Classes.Set(string(segment.ClassStandard)); err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Classes)), func(c string) bool { return c == string(segment.ClassStandard) })
	for _, class := range append([]string{string(segment.ClassStandard)}, others...) {
		for i, store := range r.Classes[class] {
			b := &bucket{Store: store, class: segment.Class(class), primary: i == 0}
			if err := r.addBucket(ctx, b); err != nil {
				return err
			}
		}
	}
	if err := r.refuseUnfinishedCopy(ctx); err != nil {
		return err
	}
	mark, err := witness.Read(ctx, r.Classes)
	if err != nil && !isDamage(err) {
		return err
	}
	if r.deployment == (segment.UUID{}) && mark == (witness.Mark{}) {
		if mark.Generation, err = r.journalGeneration(ctx); err != nil {
			return err
		}
	}
	r.generation, r.lastEntry = max(r.generation, mark.Generation)+1, mark.Entry()
	r.unfinishedFrom = r.firstGeneration()
	if r.ForReading { // it starts no generation
		r.generation, r.mark = r.generation-1, mark
	}
	if home := r.buckets[0]; home.etag == "" && mark == (witness.Mark{}) {
		// Without its stamp, only another record shows that this is the right bucket.
		if _, err := home.Head(ctx, segment.TopologyKey(1)); errors.Is(err, objstore.ErrNotFound) {
			return fmt.Errorf("%w: %s has no %s, so there is nothing to rebuild from; check --store or --dir", check.ErrNoDeployment, home.Name(), segment.StampKey())
		} else if err != nil && !isDamage(err) {
			return err
		}
	}
	if r.deployment == (segment.UUID{}) {
		r.deployment = r.NewID()
	}
	return r.checkPrevious(ctx)
}

// journalGeneration is the highest generation in the journal's keys, for a bucket that has lost
// both other records of it.
func (r *run) journalGeneration(ctx context.Context) (generation uint32, _ error) {
	for info, err := range r.buckets[0].List(ctx, segment.JournalPrefix, "") {
		if err != nil {
			return 0, fmt.Errorf("list %s: %w", r.buckets[0].Name(), err)
		}
		if k, err := segment.ParseKey(info.Key); err == nil {
			generation = max(generation, k.Revision)
		}
	}
	return generation, nil
}

func (r *run) addBucket(ctx context.Context, b *bucket) error {
	if err := b.readStamp(ctx); err != nil {
		return err
	}
	r.buckets = append(r.buckets, b)
	switch s := b.stamp; {
	case s.Class == "":
		r.notes = append(r.notes, fmt.Sprintf("%s had no valid deployment ID object.", b.Name()))
	case s.Class != b.class:
		return fmt.Errorf("%w: %s serves class %q, but is given as %q; check --store", check.ErrNotMine, b.Name(), s.Class, b.class)
	case r.deployment != segment.UUID{} && s.Deployment != r.deployment:
		return fmt.Errorf("%w: %s belongs to deployment %s, the other buckets to %s; check --store", check.ErrNotMine, b.Name(), s.Deployment, r.deployment)
	default:
		r.deployment, r.generation = s.Deployment, max(r.generation, s.Generation)
	}
	return nil
}

// checkPrevious refuses to replace the catalog of another deployment.
func (r *run) checkPrevious(ctx context.Context) error {
	if r.Previous == nil || r.buckets[0].stamp.Class == "" {
		return nil
	}
	if s, err := r.Previous.Settings(ctx); err == nil && s.Deployment != r.deployment {
		return fmt.Errorf("%w: %s belongs to deployment %s, but the catalog to %s; check --store and --catalog",
			check.ErrNotMine, r.buckets[0].Name(), r.deployment, s.Deployment)
	}
	r.previousCurrent = witness.New(r.Previous, r.Classes).Check(ctx) == nil
	return r.recallCurrentCatalog(ctx)
}

// writeStamp replaces the stamp that this run last read or wrote.
func (r *run) writeStamp(ctx context.Context, b *bucket, rebuilding string) error {
	body, err := segment.EncodeStamp(segment.Stamp{Deployment: r.deployment, Class: b.class, Generation: r.generation, Rebuilding: rebuilding})
	if err != nil {
		return err
	}
	info, err := replaceRecord(ctx, b.Store, segment.StampKey(), body, b.etag)
	if lostRace(err) {
		return ErrSuperseded
	}
	b.etag, r.marked = info.ETag, r.marked || err == nil
	return err
}

func lostRace(err error) bool {
	return errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrExists)
}

// checkCurrent fails if another rebuild has started.
func (r *run) checkCurrent(ctx context.Context) error {
	if !r.writesBuckets() {
		return nil
	}
	info, err := r.buckets[0].Head(ctx, segment.StampKey())
	if err == nil && info.ETag != r.buckets[0].etag {
		return ErrSuperseded
	}
	return err
}

// stopOldProcesses makes every existing catalog stale. No process can start until finishStamps.
func (r *run) stopOldProcesses(ctx context.Context) (err error) {
	id, mayBeRestore := r.rebuildID(), r.buckets[0].stamp.Rebuilding != ""
	for _, b := range r.buckets {
		if err := r.writeStamp(ctx, b, id); err != nil {
			return err
		}
	}
	if mayBeRestore && r.previousCurrent {
		if err := r.recordCurrentCatalog(ctx); err != nil {
			return err
		}
	}
	if r.mark, err = witness.Revoke(ctx, r.Classes, r.generation); err != nil || r.Wait == nil {
		return err
	}
	if err := r.stopOldAuditors(ctx); err != nil {
		return err
	}
	r.progress(fmt.Sprintf("Waiting %s for old processes to stop deleting", StopWait), 0, 0)
	return r.Wait(ctx, StopWait)
}

// stopTerm is a bit in a head's term that puts the head ahead of every catalog.
const stopTerm segment.Term = 1 << 48

// stopOldAuditors stops auditors that do not know the witness. They read the stamp only once
// per minute, but stop within 10 seconds if any head is ahead of their catalog. writeHead
// clears the bit.
func (r *run) stopOldAuditors(ctx context.Context) error {
	for _, b := range r.buckets {
		if !b.primary {
			continue
		}
		if _, err := b.Head(ctx, segment.TopologyKey(1)); err == nil || isDamage(err) {
			return r.raiseFirstHead(ctx, b.Store)
		} else if !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (r *run) raiseFirstHead(ctx context.Context, store *objstore.Store) error {
	key := segment.HeadKey(segment.Chain{Epoch: 1})
	for {
		head, etag, err := readRecord(ctx, store, key, segment.DecodeHead)
		switch {
		case isDamage(err):
			return nil // that stops them too
		case errors.Is(err, objstore.ErrNotFound):
			head = &segment.Head{Epoch: 1}
		case err != nil:
			return err
		}
		head.Term |= stopTerm
		if err := r.putHead(ctx, store, head, etag); !lostRace(err) {
			return err
		}
	}
}

func (r *run) putHead(ctx context.Context, store *objstore.Store, head *segment.Head, etag string) error {
	head.Nonce = fmt.Sprintf("rebuild %d", r.generation)
	body, err := segment.EncodeHead(head)
	if err == nil {
		_, err = replaceRecord(ctx, store, segment.HeadKey(head.Chain()), body, etag)
	}
	return err
}

// finishStamps lets processes start. The first bucket comes last and completes the rebuild.
func (r *run) finishStamps(ctx context.Context) error {
	for _, b := range slices.Backward(r.buckets) {
		if err := r.writeStamp(ctx, b, ""); err != nil {
			return err
		}
	}
	return nil
}
