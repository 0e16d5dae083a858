package coldload

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// explain proves that rows which no ref of the stretch serves were given up, or accepted as
// lost.
func (w *window) explain(ctx context.Context) error {
	if err := w.confirm(ctx, w.st); err != nil {
		return err
	}
	if w.onlyLost() {
		return nil // and is told
	}
	return w.links(ctx)
}

// confirm verifies, once per stretch, that no ref was missed. The pages of one pass are not one
// look: a rewrite between two of them may have moved a ref behind the pass. Two passes that saw
// the same missed nothing, for the last row of every span stays at or ahead of where it was.
func (sc *scan) confirm(ctx context.Context, st *stretch) error {
	if st.confirmed {
		return nil
	}
	if err := sc.unchanged(ctx, st); err != nil {
		return err
	}
	// Retention may have removed refs between the look at the chain and the first pass.
	_, err := sc.look(ctx, false)
	st.confirmed = err == nil
	return err
}

// doubt says whether a finding on the rows of a stretch stands. Pages of one pass that a
// rewrite came between may name a row twice: by the ref that it replaced, and by the longer
// one that it put in its place further on. Then it is no finding, and the scan plans again.
func (sc *scan) doubt(ctx context.Context, st *stretch, finding error) error {
	if st.dense {
		return finding
	}
	return cmp.Or(sc.unchanged(ctx, st), finding)
}

// slotsCurrent returns errRefsChanged if a dense stretch began at a slot that is now condemned.
// The catalog merges the rows of deleted slots, so such a row may not describe its object.
func (sc *scan) slotsCurrent(ctx context.Context, st *stretch) error {
	row, err := sc.look(ctx, false)
	if err == nil && st.slots[0].ID < row.Condemned {
		return errRefsChanged
	}
	return err
}

// unchanged lists the refs of the rest of a stretch again, and returns errRefsChanged if they differ.
func (sc *scan) unchanged(ctx context.Context, st *stretch) error {
	again, err := sc.refStretch(ctx, st.end)
	if err != nil {
		return err
	}
	for _, lost := range again.reported {
		sc.spans.Lost(lost)
	}
	if again.end != st.end || !sameRefs(again.refs, st.refs, sc.next) || !sameRefs(again.lost, st.lost, sc.next) {
		return errRefsChanged
	}
	return nil
}

// sameRefs compares the refs that end at or after from.
func sameRefs(a, b []catalog.Ref, from segment.Seq) bool {
	rest := func(refs []catalog.Ref) []catalog.Ref {
		refs = slices.DeleteFunc(slices.Clone(refs), func(r catalog.Ref) bool { return r.Last < from })
		slices.SortFunc(refs, func(x, y catalog.Ref) int { return cmp.Compare(x.Last, y.Last) })
		return refs
	}
	return slices.EqualFunc(rest(a), rest(b), func(x, y catalog.Ref) bool { return x.Same(&y) })
}
