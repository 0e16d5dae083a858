package formatlevel

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// trim deletes the published rows that precede a delete, and reports those of the terms up to last that
// may be newer. It trims by position, so a process that stalls here cannot delete later rows.
func trim(ctx context.Context, cat catalog.Catalog, f *stranded.Forced, last segment.Term) error {
	terms, err := cat.Terms(ctx, f.Chain())
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	end, cut, kept := stranded.SeqAfterTerm(terms, last), f.From, 0
	if f.Cut != nil {
		cut = min(f.Cut.Before, stranded.SeqAfterTerm(terms, f.Cut.Term))
	}
	spans, err := forcedSpans(ctx, cat, f, end)
	if err != nil {
		return err
	}
	if f.Trimmed != nil {
		if err := addTrimmed(ctx, cat, f, spans); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(spans)) {
		span := spans[name]
		stream, err := cat.Stream(ctx, name)
		if err == nil && span.first < cut {
			stream, err = trimAndPurge(ctx, cat, f, name, min(cut, span.next))
		}
		switch {
		case errors.Is(err, catalog.ErrNotFound): // forgotten meanwhile
		case err != nil:
			return fmt.Errorf("stream %q: %w", name, err)
		case stream.LiveFrom.Less(segment.Pos{Epoch: f.Epoch, Seq: span.next}):
			kept++
			detail := fmt.Sprintf("a forced delete kept the rows before %s, which may be newer than it; to delete them, trim the stream to that position", segment.Pos{Epoch: f.Epoch, Seq: span.next})
			if err := cat.Audit(ctx, stranded.KeptEvent, name, detail); err != nil {
				return err
			}
		}
	}
	if kept == 0 {
		return nil
	}
	return cat.Audit(ctx, stranded.KeptAlarm, f.Chain().String(), fmt.Sprintf("a forced delete kept rows in shard %d, because they may be newer than it", f.Shard))
}

// trimAndPurge deletes a stream's rows before a seq, and schedules their purge if the delete asked for one.
func trimAndPurge(ctx context.Context, cat catalog.Catalog, f *stranded.Forced, name string, before segment.Seq) (catalog.Stream, error) {
	stream, err := cat.TrimStream(ctx, name, segment.Pos{Epoch: f.Epoch, Seq: before})
	if err != nil || !f.Purge {
		return stream, err
	}
	return stream, cat.Arm(ctx, catalog.DutyPurge, catalog.StreamID(stream.ID), "", 0)
}

// addTrimmed adds the streams that an older owner trimmed as it registered their rows, and whose refs
// are gone. They still need a journal entry and their purge.
func addTrimmed(ctx context.Context, cat catalog.Catalog, f *stranded.Forced, spans map[string]seqSpan) error {
	add := func(s catalog.Stream) {
		if _, known := spans[s.Name]; !known && f.Matches(s.Name) && (segment.Pos{Epoch: f.Epoch, Seq: f.From}).Less(s.LiveFrom) {
			spans[s.Name] = seqSpan{f.From, f.From + 1}
		}
	}
	asked := string(f.Trimmed)
	if s, err := cat.Stream(ctx, asked); err == nil {
		add(s)
	} else if !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	for after := asked; f.Target.IsPrefix() && strings.HasPrefix(after, asked); {
		page, err := cat.Streams(ctx, after, catalog.MaxPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, s := range page {
			add(s)
			after = s.Name
		}
	}
	return nil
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

func isReserved(stream string) bool { return strings.HasPrefix(stream, "~") }
