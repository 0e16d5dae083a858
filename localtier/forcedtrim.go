package localtier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/segment"
)

// completeForced applies a committed delete. After a crash, the next owner repeats it.
func (s *shardLog) completeForced(ctx context.Context, f *stranded.Forced) error {
	cat, err := catalogWith[catalog.Catalog](ctx, s.catalog, "TrimStream")
	if err != nil {
		return err
	}
	state := statetable.Writable(s.catalog)
	err = journal.Batch(ctx, func(ctx context.Context) error {
		if err := f.Store(ctx, state); err != nil { // journals the cut
			return err
		}
		if err := s.trimForced(ctx, cat, f); err != nil || f.Chain() == s.chain && f.Term == s.term {
			return err
		}
		return f.RecordForSalvage(ctx, state)
	})
	if err != nil {
		return err
	}
	// The removal clears the note on disk, so the catalog must not lose the cut unnoticed.
	if err := s.witness.Advance(ctx); err != nil {
		return err
	}
	return journal.Batch(ctx, func(ctx context.Context) error { return f.Remove(ctx, state) })
}

// trimForced trims by position, so an owner that stalls here cannot delete later rows.
func (s *shardLog) trimForced(ctx context.Context, cat catalog.Catalog, f *stranded.Forced) error {
	terms, err := cat.Terms(ctx, f.Chain())
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	end, cut := seqAfterTerm(terms, f.Term), f.From
	if f.Cut != nil {
		cut = min(f.Cut.Before, seqAfterTerm(terms, f.Cut.Term))
	}
	spans, err := forcedSpans(ctx, cat, f, end)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(spans)) {
		span := spans[name]
		stream, err := cat.Stream(ctx, name)
		if err == nil && span.first < cut {
			stream, err = cat.TrimStream(ctx, name, segment.Pos{Epoch: f.Epoch, Seq: min(cut, span.next)})
			if err == nil && f.Purge {
				err = cat.Arm(ctx, catalog.DutyPurge, catalog.StreamID(stream.ID), "", 0)
			}
		}
		switch {
		case errors.Is(err, catalog.ErrNotFound): // forgotten meanwhile
		case err != nil:
			return fmt.Errorf("stream %q: %w", name, err)
		case stream.LiveFrom.Less(segment.Pos{Epoch: f.Epoch, Seq: span.next}):
			s.log.Warn("kept rows that may have been appended after a forced delete; delete the stream again if they are unwanted",
				"chain", f.Chain().String(), "stream", name, "from_seq", max(cut, span.first))
		}
	}
	return nil
}

// seqAfterTerm returns the seq after the published rows of all terms up to one.
func seqAfterTerm(terms []catalog.TermRow, term segment.Term) (next segment.Seq) {
	for _, t := range terms {
		if t.Term <= term && t.First != 0 {
			next = max(next, t.LastSeq+1)
		}
	}
	return next
}

type seqSpan struct{ first, next segment.Seq }

// forcedSpans returns, for each stream that a delete asked for, what was published after its request and before end.
func forcedSpans(ctx context.Context, cat catalog.Catalog, f *stranded.Forced, end segment.Seq) (map[string]seqSpan, error) {
	spans := map[string]seqSpan{}
	for from, more := f.From, f.From < end; more; {
		refs, err := cat.ChainRefs(ctx, f.Chain(), from, catalog.MaxPage)
		if err != nil {
			return nil, err
		}
		for i := range refs {
			ref := &refs[i]
			if from = ref.Last + 1; ref.First >= end || isReserved(ref.Stream) || !f.Matches(ref.Stream) {
				continue
			}
			span, known := spans[ref.Stream]
			if span.next = min(from, end); !known {
				span.first = max(ref.First, f.From)
			}
			spans[ref.Stream] = span
		}
		more = len(refs) == catalog.MaxPage
	}
	return spans, nil
}
