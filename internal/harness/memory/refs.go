package memory

import (
	"fmt"
	"iter"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// naming lists the refs that name a key, by (stream, epoch, first).
func (t *tx) naming(key string) iter.Seq[*catalog.Ref] { return View{t.tables}.RefsOf(key) }

func (t *tx) isNamed(key string) bool { return View{t.tables}.Named(key) }

// live gives a ref its stream's effective live_from. A ref that names a missing row
// is corruption, and must not look like no ref at all.
func (t *tx) live(r *catalog.Ref) (catalog.LiveRef, error) {
	s, ok := t.stream.get(r.StreamID)
	row, okChain := t.chain.get(r.Chain)
	if !ok || !okChain || r.Kind == "" {
		return catalog.LiveRef{}, fmt.Errorf("%w: ref %s of stream %d points to a missing object, stream or chain; run fsck", catalog.ErrCorrupt, r.FirstPos(), r.StreamID)
	}
	return catalog.LiveRef{Ref: *r, LiveFrom: catalog.EffectiveLiveFrom(s.LiveFrom, r.Chain, row.WatermarkSeq)}, nil
}

// judged is live for who takes dead refs away.
func (t *tx) judged(r *catalog.Ref) (catalog.LiveRef, error) {
	l, err := t.live(r)
	if t.skip[FirstSeq] && l.FirstPos().Less(l.LiveFrom) {
		l.LiveFrom = l.LastPos().Next() // or it would not be dead by its last row
	}
	return l, err
}

// checkObject: one key has one kind, class, revision and generation for ever.
func (t *tx) checkObject(r *catalog.Ref) error {
	for have := range t.naming(r.Key) {
		if have.Kind != r.Kind || have.Class != r.Class || have.Revision != r.Revision || have.Generation != r.Generation {
			return catalog.Conflict("object", r.Key, []any{r.Kind, r.Class, r.Revision, r.Generation}, []any{have.Kind, have.Class, have.Revision, have.Generation})
		}
		return nil // the others are like it
	}
	return nil
}

// CheckKinds stops a deleting verb if any ref has a kind that this build does not
// know (K16).
func (t *tx) CheckKinds(verb string) error {
	for _, r := range t.refOdd.all() {
		return catalog.ErrUnknownKind(verb, r.Kind, r.Key)
	}
	return nil
}

// chainRefs lists a chain's refs whose last row is at or above from, by last row.
func (t *tx) chainRefs(c segment.Chain, from segment.Seq) iter.Seq[*catalog.Ref] {
	return t.chainRefsFrom(lastKey{c, from, math.MinInt64})
}

func (t *tx) chainRefsFrom(k lastKey) iter.Seq[*catalog.Ref] {
	return func(yield func(*catalog.Ref) bool) {
		for at, r := range t.refLast.from(k) {
			if at.Chain != k.Chain || !yield(r) {
				return
			}
		}
	}
}

// objectsFrom lists one ref of each object whose key is at or above from, by key. It
// costs a look-up an object, however many refs name each.
func (t *tx) objectsFrom(from string) iter.Seq[*catalog.Ref] {
	return func(yield func(*catalog.Ref) bool) {
		k := objectKey{key: from, refKey: refKey{stream: math.MinInt64}}
		for {
			var next *catalog.Ref
			for _, r := range t.refName.from(k) {
				next = r
				break
			}
			if next == nil || !yield(next) {
				return
			}
			k = objectKey{next.Key, refKey{math.MaxInt64, math.MaxUint32, math.MaxUint64}}
		}
	}
}

// hasLive says whether a live ref names the key.
func (t *tx) hasLive(key string) bool {
	for r := range t.naming(key) {
		if l, err := t.live(r); err == nil && !l.Dead(l.LiveFrom) {
			return true
		}
	}
	return false
}

// holding is where to look for the ref that holds a position: it begins at or below it.
func (t *tx) holding(stream int64, at segment.Pos) refKey {
	for k := range t.ref.below(refKey{stream, at.Epoch, at.Seq + 1}) {
		if k.stream == stream {
			return k
		}
		break
	}
	return refKey{stream: stream}
}

func (t *tx) InsertRefs(refs []catalog.Ref) error {
	for i := range refs {
		if err := t.checkObject(&refs[i]); err != nil {
			return err
		}
	}
	for i := range refs {
		t.putRef(new(refs[i]))
	}
	return nil
}

func (t *tx) DeleteRefs(refs []catalog.Ref) error {
	for i := range refs {
		if stored, ok := t.ref.get(keyOf(&refs[i])); ok {
			t.dropRef(stored)
		}
	}
	return nil
}

// ForgetObjects has nothing to do, because each ref describes its own object here.
func (*tx) ForgetObjects([]catalog.Ref) error { return nil }
