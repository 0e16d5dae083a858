package salvage

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/strandline/strandline/segment"
)

// ErrUnsearched means that salvage has left out rows that an erasure could not search.
var ErrUnsearched = errors.New("an erasure could not search some of the rows, so they were not appended")

// isUnsearched reports whether an erasure of a frame's stream followed the frame, and could not read it.
func (f *deleteFilter) isUnsearched(frame *leftFrame) bool {
	for _, search := range f.searches.Of(frame.Stream) {
		unpublished := frame.Last() >= f.earliest.Seq
		if search.Follows(f.chain, frame.of.Term) && (unpublished || search.Epoch > f.chain.Epoch) {
			return true
		}
		// Its slot was lost after the erasure.
		if published := frame.First < f.fork.Seq; published && frame.First < search.DeletedBefore(frame.Stream, f.chain) {
			return true
		}
	}
	// Without the record of a search, only the rows' timestamps order them against it.
	until := f.searches.UnknownUntil(frame.Stream)
	return !until.IsZero() && slices.ContainsFunc(frame.Rows, func(row segment.Row) bool { return row.Time <= until.UnixNano() })
}

// refuseUnsearched leaves rows to sendRefused. So that a stream's rows stay in order, that includes all after a refused one.
func (j *job) refuseUnsearched(f *leftFrame, rows []segment.Row, as Producer) (bool, error) {
	unsearched := !j.IncludeUnsearched && j.filter.isUnsearched(f)
	if as != f.asLive() {
		if unsearched { // no other producer may pass the frame
			return false, ErrUnsearched
		}
		return false, nil
	}
	span, listed := j.unsearched[f.Stream]
	followsRefused := listed && f.Last() >= span.First
	if !unsearched && !followsRefused {
		return false, nil
	}
	if !followsRefused {
		span.First = rows[0].Seq
	}
	if f.Last() > span.Last {
		span.Last, span.Rows = f.Last(), span.Rows+uint64(len(rows))
	}
	j.unsearched[f.Stream] = span
	if followsRefused || j.DryRun {
		return true, nil
	}
	// The usual producer is about to pass the frame. After a crash, that would look as if it were stored.
	return true, j.unsearched.store(j.FS, filepath.Join(j.dir.Path, unsearchedFile))
}

// sendRefused sends the rows that earlier runs refused, except those that were deleted since.
// The stored list stays, so that a run after a crash uses the same producer for them.
func (j *job) sendRefused(ctx context.Context) error {
	if err := j.record(ctx); err != nil {
		return err
	}
	deletedSince := skippedRows{}
	err := j.eachFrame(ctx, func(ctx context.Context, f *leftFrame) error {
		span := j.unsearched[f.Stream]
		first := max(f.First, span.First)
		if first > min(f.Last(), span.Last) {
			return nil
		}
		deleted, err := j.sendLive(ctx, f, f.asUnsearched(), int(first-f.First))
		deletedSince.add(f.Stream, first, deleted-int(first-f.First))
		return err
	})
	if err != nil {
		return err
	}
	for stream, span := range deletedSince {
		if earlier, listed := j.skipped[stream]; listed {
			span = skippedSpan{First: min(earlier.First, span.First), Last: max(earlier.Last, span.Last), Rows: earlier.Rows + span.Rows}
		}
		j.skipped[stream] = span
	}
	clear(j.unsearched)
	return nil
}
