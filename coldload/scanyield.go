package coldload

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// takenFrame is the rows from first to last of a verified frame. They are parsed only as they are
// yielded, so that their bytes pass through the processor's cache once.
type takenFrame struct {
	ref         *catalog.Ref
	payload     []byte
	first, last segment.Seq
}

type takenFrames struct {
	list []takenFrame
	rows int
}

func (f *takenFrames) add(frame takenFrame) {
	f.list = append(f.list, frame)
	f.rows += int(frame.last - frame.first + 1)
}

func (f *takenFrames) reset() {
	clear(f.list)
	f.list, f.rows = f.list[:0], 0
}

// yielding is one pass over a window.
type yielding struct {
	*window
	offered int // rows, including hidden ones

	// Of the last row's stream.
	stream   string
	live     segment.Seq
	erased   erasure.Filter
	reserved bool
}

// yield gives the window's rows to the caller. A live row after a loss ends the scan with that loss.
func (w *window) yield(ctx context.Context) error {
	y := yielding{window: w}
	for i := range w.rows {
		if err := y.offer(ctx, &w.rows[i]); err != nil {
			return err
		}
		w.next = w.rows[i].Seq + 1
		if w.over {
			return nil
		}
	}
	for i := range w.frames.list {
		if err := y.offerFrame(ctx, &w.frames.list[i]); err != nil || w.over {
			return err
		}
	}
	w.pass(w.end + 1)
	return nil
}

func (y *yielding) offerFrame(ctx context.Context, f *takenFrame) error {
	rows := (&segment.Frame{Payload: f.payload}).Rows()
	row := ShardRow{Stream: f.ref.Stream, Epoch: y.chain.Epoch}
	for row.Seq < f.last && !y.over {
		if !rows.Next(&row.Row) {
			return &ScanError{
				Chain: y.chain, At: f.first, Stream: f.ref.Stream, Key: f.ref.Key, Kind: ErrCorrupt,
				Detail: fmt.Sprintf("a frame ends before row %d: %v", f.last, rows.Err()),
			}
		}
		if row.Seq < f.first {
			continue
		}
		if err := y.offer(ctx, &row); err != nil {
			return err
		}
	}
	return nil
}

// offer gives a row to the caller, unless it is hidden or an earlier plan or scan has yielded it.
func (y *yielding) offer(ctx context.Context, r *ShardRow) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	sc := y.scan
	if y.offered%clockEvery == 0 {
		if err := y.refreshTrims(ctx); err != nil {
			return err
		}
	}
	y.offered++
	if r.Stream != y.stream {
		y.stream, y.live, y.reserved = r.Stream, sc.trims[r.Stream], strings.HasPrefix(r.Stream, "~")
		if sc.mask != nil {
			y.erased = sc.mask.Of(r.Stream).Filter()
		}
	}
	if !y.st.byChunk && sc.next < r.Seq {
		y.pass(r.Seq)
	}
	if r.Seq < y.live || y.reserved || sc.mask != nil && y.erased.Has(r.Seq) || !sc.times.contains(r.Time) {
		return nil
	}
	if sc.loss != nil {
		return sc.loss
	}
	if sc.progress != nil {
		if sc.progress.Yielded.Has(r.Seq) {
			return nil
		}
		sc.progress.Next = sc.next
	}
	if sc.only != nil {
		if err := sc.only.Advance(r.Stream, sc.pos(r.Seq), y.live); err != nil {
			return err
		}
	}
	sc.left--
	sc.over = !sc.yield(*r, nil) || sc.left == 0
	if y.st.byChunk && !sc.over {
		sc.progress.Yielded.AddOne(r.Seq)
	}
	return nil
}

// refreshTrims loads the trims and erasures before a window's first row, and again once they have expired.
func (y *yielding) refreshTrims(ctx context.Context) error {
	if y.offered > 0 && !y.expired() {
		return nil
	}
	y.stream = ""
	if err := y.loadTrims(ctx, y.streams); err != nil {
		return err
	}
	return y.loadMask(ctx)
}
