package coldload

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// A Kafka fetch reads with a records.Watcher, so that it can send packed frames as they are.

// fetchAheadBytes bounds the read-ahead of all fetches, which pause between a consumer's requests.
const fetchAheadBytes = 48 << 20

// room returns the memory that the read's next pipeline may use.
func (rd *reading) room() int64 {
	r := rd.reader
	if rd.watcher == nil {
		return r.share()
	}
	return min(r.share(), max(fetchAheadBytes/max(r.reads.Load(), 1), leastShare))
}

func (rd *reading) takesWhole() bool { return rd.watcher != nil && rd.watcher.Whole }

func (rd *reading) takesBatch() bool { return rd.watcher != nil && rd.watcher.TakesBatch() }

// leaveSparse makes a sparse chunk decode to its stored bytes. Every read of one stream does so, and
// expands only the frames that it needs. The chunk that a seek leaves in the cache then suits a fetch.
func (p *piece) leaveSparse() {
	if c := &p.chunk; c.Codec == segment.CodecSparse {
		c.Codec, c.Raw, p.sparse = segment.CodecNone, c.Stored, true
	}
}

// leavePacked makes a chunk of packed frames decode to its stored bytes.
func (p *piece) leavePacked() {
	if c := &p.chunk; c.Codec == segment.CodecPacked {
		c.Codec, c.Raw = segment.CodecNone, c.Stored
	}
}

// deliverWatched is deliver for a watcher, which may be nil.
func (s *span) deliverWatched(w *records.Watcher, raw []byte, next, to segment.Seq, yield func(Row) bool) (_ segment.Seq, more bool, _ error) {
	if w == nil {
		if !s.gaps {
			return s.deliver(raw, next, to, yield)
		}
		w = new(records.Watcher)
	}
	defer func() { w.Origin = records.Origin{} }()
	for more = true; more && len(raw) > 0; {
		f, n, err := segment.ParseChunkFrame(raw)
		if err == nil {
			w.Origin, err = f.Origin()
		}
		if err != nil {
			return next, false, s.corrupt(next, err.Error())
		}
		first, last := segment.Seq(w.First), segment.Seq(w.Last)
		if first < s.ref.First || last > min(s.ref.Last, to) {
			w.Data = nil
		}
		switch {
		case !s.whole && last < min(next, s.ref.Last): // an earlier page had it, and no tally needs it
		case w.Gap:
			next, more, err = s.deliverGap(w, &f, next, to, yield)
		case s.erased.Overlaps(first, last):
			next, more, err = s.deliverErased(w, raw[:n], next, to, yield)
		case w.Data != nil && last < next, w.TakesBatch() && first >= next:
			next, more, err = s.deliverWhole(raw[:n], next, yield)
		case w.Sparse:
			if s.frames, err = segment.Unpack(s.frames[:0], raw[:n]); err != nil {
				return next, false, s.corrupt(next, err.Error())
			}
			next, more, err = s.deliverWatched(w, s.frames, next, to, yield)
		default:
			next, more, err = s.deliver(raw[:n], next, to, yield)
		}
		if raw = raw[n:]; err != nil {
			return next, false, err
		}
	}
	return next, more, nil
}

// deliverWhole counts a packed or sparse frame, and yields one row for it unless it is before next.
func (s *span) deliverWhole(frame []byte, next segment.Seq, yield func(Row) bool) (_ segment.Seq, more bool, _ error) {
	t, err := segment.TallyFrames(frame)
	if stream, _, _, _ := segment.BatchSpan(frame[segment.FrameHeaderBytes:]); err != nil || stream != s.ref.Stream || t.First <= s.last {
		return next, false, s.corrupt(next, "its chunk contains a packed frame that does not belong there")
	}
	if s.last, s.rows, s.sum = t.Last, s.rows+t.Rows, s.sum+t.RowSum; t.Last < next {
		return next, true, nil
	}
	if !yield(Row{Epoch: s.ref.Epoch, Row: segment.Row{Seq: t.First}}) {
		return next, false, nil
	}
	return t.Last + 1, true, nil
}
