package check

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// fault is what is wrong with rows of a ref in one bucket, or with bytes that no live row
// needs.
type fault struct {
	ref         *catalog.LiveRef // nil: no live ref's
	first, last segment.Seq
	why         string
}

// sampled says whether an object is looked into.
func (w *walk) sampled(key string) bool {
	if w.cfg.Sample < 0 {
		return false
	}
	if w.cfg.Sample <= 1 || w.kept[key] {
		return true
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // a hash takes everything
	return h.Sum64()%uint64(w.cfg.Sample) == 0
}

// named holds an object against every ref that names it (I2). What it finds wrong
// counts only if a second look, at the refs as they are by then, finds it again, and the
// refs still say the same afterwards.
func (w *walk) named(ctx context.Context, at place, f seen) error {
	faults, err := w.inspect(ctx, at, f.refs, f.slot)
	if err != nil || len(faults) == 0 {
		return err
	}
	refs, err := w.cat.Liveness(ctx, f.key)
	if err != nil {
		return err
	}
	if faults, err = w.inspect(ctx, at, refs, f.slot); err != nil || len(faults) == 0 {
		return err
	}
	if refs, err = w.cat.Liveness(ctx, f.key); err != nil {
		return err
	}
	// A ref that was retired, repointed or trimmed meanwhile has no readers.
	live := make(map[refID]*catalog.LiveRef, len(refs))
	for i := range refs {
		if !refs[i].Dead(refs[i].LiveFrom) {
			live[refIDOf(&refs[i])] = &refs[i]
		}
	}
	var stand []fault
	for _, bad := range faults {
		if bad.ref == nil {
			stand = append(stand, bad)
		} else if now := live[refIDOf(bad.ref)]; now != nil && now.Same(&bad.ref.Ref) {
			bad.ref = now
			stand = append(stand, bad)
		}
	}
	return w.tell(ctx, at, f, stand)
}

// tell tells damage from a rotten copy: rows that another bucket of the set serves
// are not lost. What no bucket serves is told once, of the one that decides.
func (w *walk) tell(ctx context.Context, at place, f seen, faults []fault) error {
	copies, err := w.searchCopies(ctx, at, f.slot, faults)
	if err != nil {
		return err
	}
	told := false
	for _, bad := range faults {
		if bad.ref == nil {
			w.rotten(RottenItem{Key: f.key, Bucket: at.store.Name(), Why: bad.why + noOwner})
			continue
		}
		sound := copies.validIn[refIDOf(bad.ref)]
		switch {
		case sound == "" && copies.unreadable[refIDOf(bad.ref)]:
			w.unreadable(UnreadableItem{Key: f.key, Bucket: at.store.Name(), Why: bad.why + "; the other buckets of its set could not be read"})
		case sound != "" && !told:
			told = true
			w.rotten(RottenItem{Key: f.key, Bucket: at.store.Name(), Why: bad.why, SoundIn: sound})
		case sound == "" && at.deciding:
			w.damage(at, bad)
		}
	}
	return nil
}

// inspect is look that goes on past what cannot be read, and of which an object that is missing in a bucket for copies is no
// fault: it went since it was listed, and the missing copies are told elsewhere.
func (w *walk) inspect(ctx context.Context, at place, refs []catalog.LiveRef, slot *catalog.SlotRow) ([]fault, error) {
	kept := len(refs) > 0 && w.kept[refs[0].Key]
	faults, err := w.look(ctx, at, refs, slot, w.cfg.Deep || kept)
	if len(faults) > 0 && faults[0].why == notThere && !at.deciding {
		return nil, passed(err)
	}
	return faults, passed(err)
}

// notThere: a HEAD's 404 has no code, a GET's says that it is the object that is missing.
const notThere = "its object is not in the bucket"

// look reads an object, its footer or with deep its chunks too, and says what is wrong with
// the live rows of refs, which name it. errPassed: not all of it could be read.
func (w *walk) look(ctx context.Context, at place, refs []catalog.LiveRef, slot *catalog.SlotRow, deep bool) ([]fault, error) {
	if len(refs) == 0 {
		return nil, nil
	}
	key := refs[0].Key
	o, err := readObject(ctx, at.store, key)
	broken := ""
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		broken = notThere
	case unsound(err):
		broken = err.Error()
	case err != nil:
		return nil, w.pass(ctx, at, key, fmt.Errorf("read the footer of %s: %w", key, err))
	case slot != nil:
		broken = o.otherThan(slot)
	}
	w.add(func(r *Report) { r.Footers++ })
	var faults []fault
	for i := range refs {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ref := &refs[i]
		if ref.Dead(ref.LiveFrom) {
			continue // retired soon: nobody may read it
		}
		why := broken
		if why == "" {
			why = coverage(o.footer, &ref.Ref)
		}
		if why != "" {
			faults = append(faults, fault{ref, ref.First, ref.Last, why})
		}
	}
	if !deep || broken != "" || len(faults) > 0 {
		return faults, nil
	}
	return w.dig(ctx, at, o.footer, refs)
}

// unsound: the object was read, and it is not what was put there. The store may say
// so before we do; a range beyond its end is a shorter object.
func unsound(err error) bool {
	return objread.IsDamaged(err)
}

// object is an object's own word about itself.
type object struct {
	footer *segment.Footer
	info   objstore.Info
}

// readObject reads a footer: one GET, two for a large one. Bytes that are no footer are read
// once more: one read may have met a proxy's or a disk's bad moment.
func readObject(ctx context.Context, s *objstore.Store, key string) (o object, err error) {
	err = objread.Confirm(func() error {
		tail, err := objread.Footer(ctx, s, objread.Object{Key: key})
		o = object{footer: tail.Footer, info: tail.Info}
		return err
	})
	return o, err
}
