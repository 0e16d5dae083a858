package undelete

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/importer"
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
func (j streamJob) storedRows(ctx context.Context, o client.ReadOptions) iter.Seq2[client.Row, error] {
	return func(yield func(client.Row, error) bool) {
		for row, err := range j.target.Rows(ctx, j.As, o) {
			if errors.Is(err, client.ErrNoStream) || errors.Is(err, client.ErrDeleted) || !yield(row, err) {
				return
			}
		}
	}
}

func (j streamJob) copy(ctx context.Context, saved savedStream, from origin, result *Result) error {
	out := j.newCopy(from)
	meter := progressMeter{job: j.job, total: saved.Details.Rows}
	flush := func() error {
		if err := out.skipStored(ctx); err != nil {
			return err
		}
		if len(out.batch) == 0 {
			return nil
		}
		meter.start()
		if err := out.appendBatch(ctx); err != nil {
			return err
		}
		meter.report(out.counts)
		return nil
	}
	for row, err := range saved.source.Rows(ctx, j.Name, client.ReadOptions{}) {
		if err != nil {
			return readError(from, err)
		}
		if !out.fits(&row) {
			if err := flush(); err != nil {
				return err
			}
		}
		out.add(&row)
	}
	if err := flush(); err != nil {
		return err
	}
	if out.isOriginal() {
		return nothingToRestore(from, "the stream has only rows that it still has")
	}
	result.Rows, result.CopiedRows, result.AlreadyRestored = out.rows, out.copiedRows, out.copiedRows == 0
	return nil
}

func readError(from origin, err error) error {
	if errors.Is(err, client.ErrDamage) {
		return corruptRows(from.snapshot, err)
	}
	return fmt.Errorf("read snapshot %s: %w", from.snapshot, err)
}

func sameRow(a, b segment.Row) bool {
	return a.Time == b.Time && bytes.Equal(a.Txn, b.Txn) && bytes.Equal(a.Payload, b.Payload)
}

// counts are the snapshot's rows that the target has, and what this run has appended of them.
type counts struct{ rows, copiedRows, copiedBytes int64 }

// streamCopy compares the rows that the target has with the snapshot's first ones, and appends the others.
// Each append requires the previous one to be the stream's last, so no row is stored twice or after another client's.
type streamCopy struct {
	streamJob
	counts
	from origin
	last string // the position of the target's last row that is known to be the snapshot's

	batch     []client.Row
	batchSize int
	atEnd     bool // the target has no row after last
	moved     bool // a row of the target has another position than in the snapshot
	marked    bool
}

func (j streamJob) newCopy(from origin) *streamCopy {
	return &streamCopy{streamJob: j, from: from, last: noRows}
}

// isOriginal reports whether the rows were never deleted. Copies have another name or other positions.
func (c *streamCopy) isOriginal() bool { return c.As == c.Name && c.copiedRows == 0 && !c.moved }

func sizeOf(row *client.Row) int { return len(row.Payload) + len(row.Txn) + rowOverhead }

func (c *streamCopy) fits(row *client.Row) bool {
	return len(c.batch) == 0 || c.batchSize+sizeOf(row) <= c.batchBytes
}

func (c *streamCopy) add(row *client.Row) {
	c.batch, c.batchSize = append(c.batch, *row), c.batchSize+sizeOf(row)
}

func (c *streamCopy) dropBatch() { c.batch, c.batchSize = nil, 0 }

// skipStored removes the rows from the batch that the target has already.
func (c *streamCopy) skipStored(ctx context.Context) error {
	if c.atEnd || len(c.batch) == 0 {
		return nil
	}
	o := client.ReadOptions{Limit: len(c.batch)}
	if c.last != noRows {
		o.After = c.last
	}
	for stored, err := range c.storedRows(ctx, o) {
		if err != nil {
			return err
		}
		saved := &c.batch[0]
		if !sameRow(saved.Row, stored.Row) {
			return c.inUse("has another row at position " + stored.Position() + " (if it is an unfinished copy, pass its --snapshot)")
		}
		c.last, c.moved = stored.Position(), c.moved || stored.Pos() != saved.Pos()
		c.rows++
		c.batch = c.batch[1:]
		if len(c.batch) == 0 {
			c.dropBatch()
			return nil
		}
	}
	c.atEnd = true
	return nil
}

func (c *streamCopy) appendBatch(ctx context.Context) error {
	// Only a stream that exists can have a cursor. If a run is killed between a new stream's first append
	// and its mark, the next one chooses again, and continues if its snapshot starts with the same rows.
	if err := c.mark(ctx); err != nil && !errors.Is(err, client.ErrNoStream) {
		return err
	}
	rows, size := make([]segment.Row, len(c.batch)), 0
	for i := range c.batch {
		rows[i] = c.batch[i].Row
		size += len(rows[i].Payload) + len(rows[i].Txn)
	}
	appended, err := c.target.Append(ctx, c.As, rows, client.AppendOptions{Ack: client.AckShared, ExactTimes: true, IfLast: c.last})
	if errors.Is(err, client.ErrCondition) {
		return fmt.Errorf("another client or an earlier run has changed %q during the copy; stop its producers, and run this again: %w", c.As, client.ErrCondition)
	}
	if err != nil {
		return err
	}
	c.rows += int64(len(rows))
	c.copiedRows += int64(len(rows))
	c.copiedBytes += int64(size)
	c.last = appended.LastToken
	c.dropBatch()
	return c.mark(ctx)
}

// mark records the origin in the target. It also tells exports that the stream was restored.
func (c *streamCopy) mark(ctx context.Context) error {
	if c.marked {
		return nil
	}
	if _, err := c.removeMarks(ctx, c.from); err != nil {
		return err
	}
	_, err := c.target.ResetCursor(ctx, c.As, c.from.String(), "start")
	c.marked = err == nil
	return err
}

// progressMeter reports the appends of one run.
type progressMeter struct {
	*job
	total int64     // rows in the snapshot, as an estimate
	began time.Time // of the first append
}

func (m *progressMeter) start() {
	if m.began.IsZero() {
		m.step("Copying the rows.")
		m.began = time.Now()
	}
}

func (m *progressMeter) report(done counts) {
	if done.copiedRows == 0 {
		return
	}
	seconds, left := max(time.Since(m.began), time.Millisecond).Seconds(), max(m.total-done.rows, 0)
	m.Report(importer.Event{Kind: importer.Progressed, Progress: &importer.Progress{
		CopiedBytes: done.copiedBytes, BytesPerSecond: int64(float64(done.copiedBytes) / seconds),
		TotalOffsets: done.rows + left, RemainingOffsets: left,
		SecondsLeft: new(int64(seconds * float64(left) / float64(done.copiedRows))),
	}})
}
