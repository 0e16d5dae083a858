package coldload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// merge yields one stretch, in seq order or by chunk. Each chunk is downloaded once and passes through
// refs, pending, waves, downloaded, decodings and active, all ordered by first row.
type merge struct {
	*scan
	st         *stretch
	refs       []catalog.Ref // not split into chunks yet
	pending    cursors       // not requested yet
	waves      []*wave       // being downloaded
	downloaded cursors       // in their stored form
	decodings  []*decoding   // being decoded
	active     cursors       // decoded
	ahead      windowAhead
	taken      selection.SeqSet // the rows and holes of all windows, if the stretch is yielded by chunk

	unmergedBytes  int64 // of the chunks that were requested and are not spent
	startedBytes   int64 // likewise, including the spent ones
	requestedBytes int64 // decoded size of all waves so far
	decodingBytes  int64 // of decodings

	// The earliest row that could not be read. The rows before it are yielded first.
	failedAt segment.Seq
	failure  error
}

func (m *merge) fail(at segment.Seq, err error) {
	if at < m.failedAt {
		m.failedAt, m.failure = at, err
	}
}

func (sc *scan) newMerge(st *stretch) *merge {
	sortByFirstRow(st.refs)
	st.byChunk = sc.yieldsChunks(st)
	return &merge{scan: sc, st: st, refs: st.refs, failedAt: noSeq, ahead: windowAhead{window: window{scan: sc, st: st}}}
}

// wait waits for the merge's goroutines.
func (m *merge) wait() {
	m.ahead.done.Wait()
	for _, w := range m.waves {
		w.done.Wait()
	}
	for _, d := range m.decodings {
		d.done.Wait()
	}
}

// deliver yields a stretch in windows, each of which is checked before it is yielded.
func (sc *scan) deliver(scanCtx context.Context, st stretch) error {
	m := sc.newMerge(&st)
	defer m.wait()
	ctx, cancel := context.WithCancelCause(scanCtx)
	defer cancel(errReaderDone)
	w := window{scan: sc, st: &st}
	for sc.next <= st.end {
		if err := m.fill(ctx, &w); err != nil {
			return sc.inScan(err)
		}
		m.prepareNext(scanCtx)
		if err := m.check(ctx, &w); err != nil {
			return err
		}
		if err := w.yield(ctx); err != nil || sc.over {
			return err
		}
		m.release(w.spent)
	}
	return nil
}

// release drops the chunks that were yielded. A page keeps some, because it may be repeated.
func (m *merge) release(spent []chunkID) {
	var keepBytes int64
	if m.bounds.paged() {
		keepBytes = m.reader.share() / 8
	}
	for _, id := range spent {
		m.chunks.finished(id, keepBytes)
	}
}

// window is the rows of a scan from next to end.
type window struct {
	*scan
	st      *stretch
	end     segment.Seq // inclusive
	rows    []ShardRow
	frames  takenFrames // instead of rows, if the stretch is yielded by chunk
	streams []string    // of rows, with repeats
	holes   []seqRange  // those of slots, in order
	spent   []chunkID   // the chunks that end in it
}

func (w *window) reset() {
	clear(w.rows)
	w.frames.reset()
	w.rows, w.streams, w.holes, w.spent = w.rows[:0], w.streams[:0], w.holes[:0], w.spent[:0]
}

type seqRange struct{ first, last segment.Seq }

const (
	// windowBytes is the size at which a window takes no further frame.
	windowBytes = 512 << 10
	// rowBytes is what a row costs besides its bytes.
	rowBytes = 96
)

// await waits until every chunk that may hold next is decoded, and returns the last seq
// for which that is true.
func (m *merge) await(ctx context.Context) (segment.Seq, error) {
	for m.next < m.failedAt {
		if err := m.readAhead(ctx); err != nil {
			return 0, err
		}
		m.decodeAhead(ctx)
		missing := m.firstDownloading()
		if len(m.decodings) > 0 {
			missing = min(missing, m.decodings[0].cursors[0].at)
		}
		switch {
		case m.next < missing:
			return min(missing-1, m.st.end), nil
		case len(m.decodings) > 0:
			if err := m.activate(ctx); err != nil {
				return 0, err
			}
		case len(m.waves) > 0:
			m.receive()
		}
	}
	return 0, m.failure
}

// takeWindow merges the next frames, up to a seq, into w. Frames that overlap end up in the same window, where
// check finds them.
func (m *merge) takeWindow(ctx context.Context, w *window, end segment.Seq) error {
	w.reset()
	w.end = end
	var size int64
	var last segment.Seq
	overlap := false
	for at := m.active.lowest(); at <= w.end; at = m.active.lowest() {
		if at > last && size+rowBytes*int64(len(w.rows)) >= windowBytes {
			w.end = at - 1
			break
		}
		overlap, size = overlap || at <= last, size+m.active.top().held.frameLen
		through, err := m.takeFrame(ctx, w)
		if err != nil {
			return err
		}
		last = max(last, through)
	}
	if overlap {
		w.sort()
	}
	return nil
}

// takeFrame adds the lowest cursor's frame to w, advances the cursor, and returns the last seq added.
func (m *merge) takeFrame(ctx context.Context, w *window) (segment.Seq, error) {
	c := m.active.top()
	last := min(c.held.last, c.last(), w.end)
	if !c.held.hole {
		w.streams = append(w.streams, c.ref.Stream)
	}
	more, err := m.takeThrough(ctx, w, c, last)
	if more {
		m.active.topAdvanced()
	} else {
		m.retireTop(w)
	}
	return last, err
}

// takeThrough adds the frame that c is at to w, up to a seq. It advances c, and reports whether c has more rows.
func (m *merge) takeThrough(ctx context.Context, w *window, c *cursor, last segment.Seq) (bool, error) {
	if c.held.hole {
		w.holes = append(w.holes, seqRange{c.at, last})
	} else if err := m.takeRows(ctx, w, c, last); err != nil {
		return false, err
	}
	return m.seek(ctx, c, last+1)
}

// retireTop removes the lowest cursor, whose chunk ends in w.
func (m *merge) retireTop(w *window) {
	c := m.active.pop()
	w.spent = append(w.spent, c.id())
	m.unmergedBytes -= m.heldBytes(c)
}

func (m *merge) takeRows(ctx context.Context, w *window, c *cursor, last segment.Seq) error {
	payload, err := m.payload(ctx, c, c.held.frameLen)
	if err != nil {
		return err
	}
	if m.st.byChunk {
		w.frames.add(takenFrame{ref: c.ref, payload: payload, first: c.at, last: last})
		return nil
	}
	rows := (&segment.Frame{Payload: payload}).Rows()
	n := len(w.rows)
	count := int(last - c.at + 1)
	w.rows = slices.Grow(w.rows, count)[:n+count]
	for n < len(w.rows) {
		row := &w.rows[n]
		if !rows.Next(&row.Row) {
			return m.corrupt(c, fmt.Sprintf("a frame ends before row %d: %v", last, rows.Err()))
		}
		if row.Seq >= c.at {
			row.Stream, row.Epoch = c.ref.Stream, m.chain.Epoch
			n++
		}
	}
	return nil
}

func (w *window) sort() {
	slices.SortFunc(w.rows, func(a, b ShardRow) int { return cmp.Compare(a.Seq, b.Seq) })
}

// check: no row twice. missing is whether seqs of the window have no row or hole, which a
// dense stretch never has.
func (w *window) check() (missing bool, err error) {
	for i := 1; i < len(w.rows); i++ {
		if w.rows[i].Seq == w.rows[i-1].Seq {
			return false, &ScanError{
				Chain: w.chain, At: w.rows[i].Seq, Kind: ErrCorrupt,
				Detail: fmt.Sprintf("streams %q and %q both have this row", w.rows[i-1].Stream, w.rows[i].Stream),
			}
		}
	}
	at, complete := w.covered()
	missing = !complete
	if missing && w.st.dense {
		return true, &ScanError{
			Chain: w.chain, At: w.next, Key: segment.SlotKey(w.chain, w.st.slotOf(at).ID), Kind: ErrCorrupt,
			Detail: fmt.Sprintf("it has %d rows from %d to %d", len(w.rows), w.next, w.end),
		}
	}
	return missing, nil
}

// covered returns the seq after the consecutive rows and holes at the window's start, and whether
// they are the whole window.
func (w *window) covered() (next segment.Seq, complete bool) {
	rows, holes := w.rows, w.holes
	for next = w.next; ; {
		switch {
		case len(rows) > 0 && rows[0].Seq == next:
			next, rows = next+1, rows[1:]
		case len(holes) > 0 && holes[0].first == next:
			next, holes = holes[0].last+1, holes[1:]
		default:
			return next, next > w.end && len(rows)+len(holes) == 0
		}
	}
}

func (sc *scan) corrupt(c *cursor, detail string) error {
	return &ScanError{Chain: sc.chain, At: c.at, Stream: c.ref.Stream, Key: c.ref.Key, Kind: ErrCorrupt, Detail: detail}
}

// inScan gives an error of a read the scan's context.
func (sc *scan) inScan(err error) error {
	var re *ReadError
	if !errors.As(err, &re) {
		return err
	}
	at := sc.next
	if re.At.Seq > at && re.At.Seq < math.MaxUint64 {
		at = re.At.Seq
	}
	return &ScanError{Chain: sc.chain, At: at, Stream: re.Stream, Key: re.Key, Kind: re.Kind, Detail: re.Detail, Err: re.Err}
}

func isTrimmed(err error) bool { return errors.Is(err, ErrTrimmed) || errors.Is(err, ErrDeleted) }
