package localtier

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// wantVisible checks every way to read a shard whose only stream has that many visible rows.
func wantVisible(t *testing.T, w *Writer, stream string, rows segment.Seq) {
	t.Helper()
	ctx, got := t.Context(), map[string]segment.Seq{"Read": 0, "ReadShard": 0}
	first, next, err := w.LocalShard(ctx, 0)
	noError(t, err)
	got["LocalShard"] = next - 1
	for row, err := range w.Read(ctx, stream, first, 0) {
		noError(t, err)
		got["Read"] = row.Seq
	}
	for row, err := range w.ReadShard(ctx, 0, first, 1000) {
		noError(t, err)
		got["ReadShard"] = row.Seq
	}
	ends, _, err := w.StreamEnds(ctx, 0, first)
	noError(t, err)
	got["StreamEnds"] = ends[stream]
	for method, last := range got {
		if last != rows {
			t.Errorf("%s ends at row %d, want %d", method, last, rows)
		}
	}
	waiting, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := w.Await(waiting, 0, rows+1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Await of row %d: %v", rows+1, err)
	}
}

// appendUnacknowledged leaves a row on the disk of a writer that cannot upload it.
func appendUnacknowledged(t *testing.T, w *Writer, stream string, o AppendOptions) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := w.AppendWith(ctx, stream, []segment.Row{{Payload: []byte("waits")}}, o); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the append returned %v", err)
	}
}

func TestRowsAreHiddenUntilTheyCanBeAcknowledged(t *testing.T) {
	t.Parallel()
	for _, ack := range []Ack{AckShared, AckMirrored} {
		withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
			ctx, w, stream := t.Context(), b.writer, b.streams[0]
			_, err := w.CreateConsumer(ctx, 0, "c", 0)
			noError(t, err)
			b.append(stream, 1, AckLocal)
			b.down.Store(true)
			defer b.down.Store(false)
			appendUnacknowledged(t, w, stream, AppendOptions{Ack: ack})
			wantVisible(t, w, stream, 1)
			pulled, err := w.Pull(ctx, 0, "c", 10)
			noError(t, err)
			status, err := w.Ack(ctx, 0, "c", 1)
			noError(t, err)
			if len(pulled) != 1 || status.Lag != 0 {
				t.Errorf("the consumer got %d rows, and then lags by %d", len(pulled), status.Lag)
			}
			_, err = w.Pull(ctx, 0, "c", 10) // an empty pull must not pass the hidden row
			noError(t, err)
			appendUnacknowledged(t, w, stream, AppendOptions{Ack: AckLocal, IfLast: "1"}) // its refusal would name row 2

			b.down.Store(false)
			noError(t, w.Await(ctx, 0, 2))
			wantVisible(t, w, stream, 2)
			pulled, err = w.Pull(ctx, 0, "c", 10)
			if noError(t, err); len(pulled) != 1 {
				t.Errorf("the consumer got %d rows after the upload", len(pulled))
			}
		})
	}
}

func TestLocalRetryRevealsItsRows(t *testing.T) {
	t.Parallel()
	withSlowBucket(t, 1, Config{}, func(t *testing.T, b *slowBucket) {
		p := Producer{ID: "p", Sequence: 1}
		b.append(b.streams[0], 1, AckShared)
		b.down.Store(true)
		defer b.down.Store(false)
		appendUnacknowledged(t, b.writer, b.streams[0], AppendOptions{Ack: AckShared, Producer: p})
		wantVisible(t, b.writer, b.streams[0], 1)
		_, err := b.writer.AppendWith(t.Context(), b.streams[0], []segment.Row{{Payload: []byte("waits")}}, AppendOptions{Producer: p, Ack: AckLocal})
		noError(t, err)
		wantVisible(t, b.writer, b.streams[0], 2)
	})
}

// Releases before 0.3.0 acknowledged local rows without a mark.
func TestRestartServesLocalRowsWithoutAMark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, x, disk := t.Context(), newTakeoverTier(t), powercut.New()
		w, err := x.open(ctx, disk, nil)
		noError(t, err)
		noError(t, appendLocally(ctx, w))
		holder := stranded.Holder{Epoch: 1, Writer: x.chainRow().Owner}
		abandon(t, w)
		_, err = x.cat.UpdateState(ctx, holder.Unmark())
		noError(t, err)
		noError(t, AssumeLocalRows(disk, w.opts.Dir))

		w, err = x.open(ctx, disk, func() { time.Sleep(5 * time.Second) })
		noError(t, err)
		defer abandon(t, w)
		wantVisible(t, w, "s", 1)
	})
}

func TestRestartKeepsTheVisibleRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		last    Ack
		visible segment.Seq
	}{"local": {AckLocal, 4}, "unacknowledged": {AckShared, 3}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x, disk := newTakeoverTier(t), powercut.New()
				w, err := x.open(t.Context(), disk, nil)
				noError(t, err)
				owner := &slowBucket{t: t, streams: []string{"s"}, writer: w}
				owner.enableMirror() // appends two rows
				owner.append("s", 1, AckMirrored)
				abandon(t, w)

				w, _ = x.restartWithoutUploads(disk, 1)
				wantVisible(t, w, "s", 3)
				if c.last == AckLocal {
					noError(t, appendLocally(t.Context(), w))
				} else {
					appendUnacknowledged(t, w, "s", AppendOptions{Ack: c.last})
				}
				abandon(t, w)

				w, _ = x.restartWithoutUploads(disk, 1)
				defer abandon(t, w)
				wantVisible(t, w, "s", c.visible)
			})
		})
	}
}
