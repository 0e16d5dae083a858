package journal

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// A rewrite gives the rest of a trimmed gap its last seqs. The new ref can then start after live rows
// that older objects and spans show, which a rebuild would bring back or report as missing.

// cutGaps returns the new refs of a rewrite for which that is possible.
func cutGaps(runs []catalog.Run) (spans []Span) {
	for i := range runs {
		run := &runs[i]
		if len(run.Expect) > 0 && run.Expect[0].Codec.HasGaps() && run.New.First > max(run.Expect[0].First, run.New.PrevLast.Seq+1) {
			spans = append(spans, spanOf(&run.New))
		}
	}
	return spans
}

// commitCutGaps records those refs, and commits their rewrite.
func (c *recording) commitCutGaps(ctx context.Context, r catalog.Rewrite, spans []Span) (catalog.Rewritten, error) {
	var number uint64
	fill := func(e *entry) error {
		number, e.record.CutGaps = e.id.Number, spans
		row, err := e.cat.Chain(ctx, spans[0].Chain) // its watermark may be what cut them
		if err != nil {
			return err
		}
		return e.addChain(&row)
	}
	if err := c.j.write(ctx, false, fill); err != nil {
		return catalog.Rewritten{}, fmt.Errorf("write the recovery journal: %w", err)
	}
	done, err := c.j.cat.CommitRewrite(ctx, r)
	if err != nil {
		return done, err
	}
	// A checkpoint in between has replaced the entry, and may have read the old refs.
	if last, err := lastNumber(ctx, c.j.cat); err != nil || last != number {
		_ = c.j.write(ctx, false, fill) // the commit succeeded, and the next checkpoint has its refs
	}
	return done, nil
}
