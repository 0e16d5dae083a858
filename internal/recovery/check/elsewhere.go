package check

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// refID identifies a ref among those of one object.
type refID struct {
	stream int64
	first  segment.Pos
}

func refIDOf(r *catalog.LiveRef) refID { return refID{r.StreamID, r.FirstPos()} }

// copySearch looks for the rows of faulty refs in the other buckets of a set. It verifies
// the refs of an object together, so a copy is read a few times and not once per stream.
type copySearch struct {
	walk       *walk
	slot       *catalog.SlotRow
	validIn    map[refID]string // the first bucket in which the ref's rows decode
	unreadable map[refID]bool   // some copy could not be read
}

func (w *walk) searchCopies(ctx context.Context, at place, slot *catalog.SlotRow, faults []fault) (*copySearch, error) {
	s := &copySearch{walk: w, slot: slot, validIn: map[refID]string{}, unreadable: map[refID]bool{}}
	for i, store := range w.classes[at.class] {
		if store == at.store {
			continue
		}
		var refs []catalog.LiveRef
		added := map[refID]bool{}
		for _, bad := range faults {
			if bad.ref != nil && s.validIn[refIDOf(bad.ref)] == "" && !added[refIDOf(bad.ref)] {
				added[refIDOf(bad.ref)] = true
				refs = append(refs, *bad.ref)
			}
		}
		if err := s.verify(ctx, place{at.class, store, i == 0}, refs); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// verify records which of refs are valid in one bucket. It overwrites refs.
func (s *copySearch) verify(ctx context.Context, at place, refs []catalog.LiveRef) error {
	faults, err := s.walk.look(ctx, at, refs, s.slot, true)
	switch {
	case errors.Is(err, errPassed) && len(refs) == 1:
		s.unreadable[refIDOf(&refs[0])] = true
		return nil
	case errors.Is(err, errPassed): // bisect to find the refs that need the unreadable bytes
		if err := s.verify(ctx, at, refs[:len(refs)/2]); err != nil {
			return err
		}
		return s.verify(ctx, at, refs[len(refs)/2:])
	case err != nil:
		return err
	}
	faulty := map[refID]bool{}
	for _, bad := range faults {
		if bad.ref != nil {
			faulty[refIDOf(bad.ref)] = true
		}
	}
	if len(faulty) > 0 {
		// A fault in the footer ends the check before any chunk is decoded.
		return s.verify(ctx, at, slices.DeleteFunc(refs, func(r catalog.LiveRef) bool { return faulty[refIDOf(&r)] }))
	}
	for i := range refs {
		s.validIn[refIDOf(&refs[i])] = at.store.Name()
	}
	return nil
}
