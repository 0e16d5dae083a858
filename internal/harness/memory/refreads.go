package memory

import (
	"iter"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

func (t *tx) StoredRefs(refs []catalog.Ref) (column.Standing, error) {
	found := make(column.Standing, len(refs))
	for i := range refs {
		stored, ok := t.ref.get(keyOf(&refs[i]))
		if !ok {
			continue
		}
		l, err := t.judged(stored)
		if err != nil {
			return nil, err
		}
		found[column.IDOf(stored)] = l
	}
	return found, nil
}

func (t *tx) RefsBefore(refs []catalog.Ref) (before []catalog.LiveRef, _ error) {
	for i := range refs {
		for _, previous := range t.ref.below(keyOf(&refs[i])) {
			l, err := t.live(previous)
			if err != nil {
				return nil, err
			}
			before = append(before, l)
			break
		}
	}
	return before, nil
}

// visitRefs gives each ref its live_from, and passes it to visit until that returns true.
func visitRefs(refs iter.Seq[*catalog.Ref], live func(*catalog.Ref) (catalog.LiveRef, error), visit func(*catalog.LiveRef) bool) (err error) {
	var l catalog.LiveRef
	for r := range refs {
		if l, err = live(r); err != nil {
			return err
		}
		if visit(&l) {
			break
		}
	}
	return nil
}

func (t *tx) StreamRefs(stream int64, visit func(*catalog.LiveRef) bool) error {
	return visitRefs(View{t.tables}.StreamRefs(stream), t.judged, visit)
}

func (t *tx) SpanRefs(stream int64, from, through segment.Pos, visit func(*catalog.LiveRef) bool) error {
	return visitRefs(func(yield func(*catalog.Ref) bool) {
		for k, r := range t.ref.from(t.holding(stream, from)) {
			if k.stream != stream || through.Less(r.FirstPos()) || !yield(r) {
				return
			}
		}
	}, t.live, visit)
}

func (t *tx) ChainRefs(c segment.Chain, from, through segment.Seq, limit int) (refs []catalog.Ref, _ error) {
	for r := range t.chainRefs(c, from) {
		if r.Last > through || len(refs) == limit {
			break
		}
		refs = append(refs, *r)
	}
	return refs, nil
}

func (t *tx) CountChainRefs(c segment.Chain, from segment.Seq, limit int) (n int, _ error) {
	for range t.chainRefs(c, from) {
		if n == limit {
			break
		}
		n++
	}
	return n, nil
}

func (t *tx) RefsAcross(cut column.Cut, after *catalog.Ref, limit int) (refs []catalog.Ref, more bool, _ error) {
	from := lastKey{Chain: cut.Chain, last: cut.At + 1}
	if after != nil && after.Last > cut.At {
		from = lastKey{cut.Chain, after.Last, after.StreamID + 1}
	}
	for r := range t.chainRefsFrom(from) {
		if r.First > cut.At || cut.Settled && !r.Kind.Settled() {
			continue
		}
		if len(refs) == limit {
			return refs, true, nil
		}
		refs = append(refs, *r)
	}
	return refs, false, nil
}

func (t *tx) SlotRefs(c segment.Chain, from, through segment.ID, visit func(segment.ID, *catalog.LiveRef) bool) (err error) {
	var l catalog.LiveRef
	for s := range t.slotsIn(c, from, through+1) {
		for r := range t.naming(s.key) {
			if l, err = t.live(r); err != nil {
				return err
			}
			if visit(s.ID, &l) {
				return nil
			}
		}
	}
	return nil
}

func (t *tx) RefsNamingSlots(c segment.Chain, from, to segment.ID, limit int) (refs []catalog.Ref, _ error) {
	if t.skip[Named] {
		return nil, nil
	}
	for s := range t.slotsIn(c, from, to) {
		if t.isKept(s.key) {
			continue
		}
		for r := range t.naming(s.key) {
			refs = append(refs, *r)
			if len(refs) == limit {
				return refs, nil
			}
		}
	}
	return refs, nil
}

func (t *tx) ObjectRefs(key string, visit func(*catalog.LiveRef) bool) error {
	return visitRefs(t.naming(key), t.live, visit)
}

func (t *tx) ObjectRefsOfStream(key, stream string) (refs []catalog.Ref, _ error) {
	for r := range t.naming(key) {
		if s, ok := t.stream.get(r.StreamID); ok && s.Name == stream {
			refs = append(refs, *r)
		}
	}
	return refs, nil
}

func (t *tx) CountObjectRefs(key string) (n int, _ error) {
	for range t.naming(key) {
		n++
	}
	return n, nil
}

func (t *tx) Named(keys []string) (map[string]bool, error) {
	named := make(map[string]bool, len(keys))
	for _, key := range keys {
		named[key] = t.isNamed(key)
	}
	return named, nil
}

func (t *tx) ObjectKeys(from, to string) (keys []string, _ error) {
	for r := range t.objectsFrom(from) {
		if r.Key >= to {
			break
		}
		keys = append(keys, r.Key)
	}
	return keys, nil
}

func (t *tx) Packs(c segment.Chain, generation uint32, limit int) (keys []string, _ error) {
	prefix := segment.PackChainPrefix(c)
	for r := range t.objectsFrom(prefix) {
		if !strings.HasPrefix(r.Key, prefix) || len(keys) == limit {
			break
		}
		if r.Kind == catalog.RefPack && r.Generation == generation && t.hasLive(r.Key) {
			keys = append(keys, r.Key)
		}
	}
	return keys, nil
}
