package undelete

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/protocol/importer"
	"github.com/strandline/strandline/segment"
)

const (
	// defaultBatchBytes keeps an append below the server's limit in every encoding.
	defaultBatchBytes = 8 << 20
	// rowOverhead covers a row's framing, and limits the rows of an append.
	rowOverhead = 128
	// noRows is the condition of an append to a stream without live rows.
	noRows = "none"
)

// storedRows yields the target's live rows. A stream that wrongly seems empty fails the first append's condition.
func (j streamJob) storedRows(ctx context.Context, limit int) iter.Seq2[client.Row, error] {
	return func(yield func(client.Row, error) bool) {
		for row, err := range j.target.Rows(ctx, j.As, client.ReadOptions{Limit: limit}) {
			if errors.Is(err, client.ErrNoStream) || errors.Is(err, client.ErrDeleted) || !yield(row, err) {
				return
			}
		}
	}
}

// copy compares the rows that the target has with the snapshot's first ones, and appends the others.
// Each append requires the previous one to be the stream's last, so no row is stored twice or after another client's.
func (j streamJob) copy(ctx context.Context, saved savedStream, from origin, result *Result) error {
	nextStored, stop := iter.Pull2(j.storedRows(ctx, 0))
	defer stop()
	out := appender{streamJob: j, from: from, last: noRows, total: saved.rows, result: result}
	originals := j.As == j.Name // copies have other positions
	for row, err := range saved.source.Rows(ctx, j.Name, client.ReadOptions{}) {
		if errors.Is(err, client.ErrDamage) {
			return corruptRows(from.snapshot, err)
		}
		if err != nil {
			return fmt.Errorf("read snapshot %s: %w", from.snapshot, err)
		}
		stored, err, isStored := nextStored()
		switch {
		case err != nil:
			return err
		case !isStored:
			if err := out.add(ctx, row.Row); err != nil {
				return err
			}
		case !sameRow(row.Row, stored.Row):
			return j.inUse("has another row at position " + stored.Position() + " (if it is an unfinished copy, pass its --snapshot)")
		default:
			out.last = stored.Position()
			originals = originals && stored.Pos() == row.Pos()
			result.Rows++
		}
	}
	result.AlreadyRestored = len(out.batch) == 0
	if result.AlreadyRestored && originals {
		return nothingToRestore(from, "the stream has only rows that it still has")
	}
	if result.AlreadyRestored {
		return nil
	}
	return out.flush(ctx)
}

func sameRow(a, b segment.Row) bool {
	return a.Time == b.Time && bytes.Equal(a.Txn, b.Txn) && bytes.Equal(a.Payload, b.Payload)
}

// appender sends rows in batches, and counts them in the result.
type appender struct {
	streamJob
	from   origin
	last   string // the position of the target's last row
	total  int64
	result *Result

	batch       []segment.Row
	marked      bool
	batchSize   int
	began       time.Time // of the first append
	copiedBytes int64
}

func (a *appender) add(ctx context.Context, row segment.Row) error {
	size := len(row.Payload) + len(row.Txn) + rowOverhead
	if len(a.batch) > 0 && a.batchSize+size > a.batchBytes {
		if err := a.flush(ctx); err != nil {
			return err
		}
	}
	a.batch, a.batchSize = append(a.batch, row), a.batchSize+size
	return nil
}

func (a *appender) flush(ctx context.Context) error {
	if a.began.IsZero() {
		// Only a stream that exists can have a cursor. If a run is killed between a new stream's first append
		// and its mark, the next one chooses again, and continues if its snapshot starts with the same rows.
		if err := a.mark(ctx); err != nil && !errors.Is(err, client.ErrNoStream) {
			return err
		}
		a.step("Copying the rows.")
		a.began = time.Now()
	}
	appended, err := a.target.Append(ctx, a.As, a.batch, client.AppendOptions{Ack: client.AckShared, ExactTimes: true, IfLast: a.last})
	if errors.Is(err, client.ErrCondition) {
		return fmt.Errorf("another client or an earlier run has changed %q during the copy; stop its producers, and run this again: %w", a.As, client.ErrCondition)
	}
	if err != nil {
		return err
	}
	if err := a.mark(ctx); err != nil {
		return err
	}
	a.result.Rows += int64(len(a.batch))
	a.result.CopiedRows += int64(len(a.batch))
	a.copiedBytes += int64(a.batchSize - rowOverhead*len(a.batch))
	a.last, a.batch, a.batchSize = appended.LastToken, nil, 0
	a.reportProgress()
	return nil
}

// mark records the origin in the target.
func (a *appender) mark(ctx context.Context) error {
	if a.marked {
		return nil
	}
	if _, err := a.removeMarks(ctx, a.from); err != nil {
		return err
	}
	_, err := a.target.ResetCursor(ctx, a.As, a.from.String(), "start")
	a.marked = err == nil
	return err
}

func (a *appender) reportProgress() {
	seconds, left := max(time.Since(a.began), time.Millisecond).Seconds(), max(a.total-a.result.Rows, 0)
	a.Report(importer.Event{Kind: importer.Progressed, Progress: &importer.Progress{
		CopiedBytes: a.copiedBytes, BytesPerSecond: int64(float64(a.copiedBytes) / seconds),
		TotalOffsets: a.result.Rows + left, RemainingOffsets: left,
		SecondsLeft: new(int64(seconds * float64(left) / float64(a.result.CopiedRows))),
	}})
}
