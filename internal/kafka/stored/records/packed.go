package records

import (
	"errors"
	"slices"
)

// MaxMerged bounds a batch that is built from rows. KafkaJS overflows its stack on a very
// large one, and older versions of Sarama refuse more than 131,070 records.
const MaxMerged = 4096

// Packed is the records of a batch as their producer, or a cleaning, compressed them.
type Packed struct {
	Codec    Codec
	Data     []byte
	Size     int   // after decompression
	BaseTime int64 // in milliseconds

	// A stored batch also has these.
	Count       int
	Cleaned     int    // offsets without a record, between the first record and the last
	Offset      int64  // of the first record
	MaxTime     int64  // in nanoseconds
	AppendTime  bool   // every record has MaxTime
	Transaction uint64 // of every record
}

// Offsets returns how many offsets a stored batch spans.
func (p *Packed) Offsets() int64 { return int64(p.Count + p.Cleaned) }

var errRecords = errors.New("the compressed records differ from their description")

// Each visits the records of a stored batch, given its decompressed bytes. A record is valid only during its visit.
func (p *Packed) Each(plain []byte, visit func(*Record)) error {
	r, rec := NewReader(plain, p.BaseTime), &Record{AppendTime: p.AppendTime, Transaction: p.Transaction}
	r.cleaned = int64(p.Cleaned)
	for range p.Count {
		previous, n := rec.Headers, r.Next(rec)
		rec.Headers = slices.Grow(previous[:0], n)[:n]
		if r.Headers(rec.Headers, previous); !r.End() {
			return errRecords
		}
		if rec.Offset = p.Offset + r.index - 1; p.AppendTime {
			rec.Time, rec.Distant = p.MaxTime, 0
		}
		visit(rec)
	}
	if len(plain) != p.Size || r.Left() > 0 || r.Irregular || r.cleaned > 0 {
		return errRecords
	}
	return nil
}

// Origin describes a frame of rows, and how they were produced.
type Origin struct {
	First, Last uint64 // seqs
	// Gap means that the rows were cleaned. Packed then has only their Count and first Offset, or -1.
	Gap bool
	// Sparse means that the frame joins what a cleaning left of some batches. Its seqs need not be consecutive.
	Sparse bool
	// Packed has no Data unless the frame has compressed records. Its Codec can be set anyway.
	Packed
}

// Watcher receives the origin of the rows that a read of one stream yields. The read sets it before
// a frame's first row, and it is valid for as long as the rows are.
type Watcher struct {
	Origin
	// Whole lets a read of the bucket yield a packed frame as one row, which has only the first seq.
	// The caller must take the batch instead. It is not for reads with a time bound.
	Whole bool
	// WholeSparse is Whole for sparse frames only.
	WholeSparse bool
	// Gaps makes a read yield one row for each run of cleaned rows, with only their first seq and
	// greatest time. A search for the last N rows then counts cleaned rows too.
	Gaps bool
	// Decoders is nil, or has an element for each ref of a call of WatchedFrames. For a zstd chunk that
	// StaysCompressed, that call then sets the element and returns no frames.
	Decoders []Decoder
}

// Decoder returns the verified frames of a downloaded chunk. It uses the space of dst if that is enough.
type Decoder func(dst []byte) ([]byte, error)

// StaysCompressed reports whether a zstd chunk saves enough memory to be decoded only when it is needed.
func StaysCompressed(stored, raw int64) bool { return raw >= 64<<10 && raw >= stored*3/2 }

// TakesBatch reports whether the caller takes the current frame as one row.
func (w *Watcher) TakesBatch() bool {
	if w.Data == nil {
		return false
	}
	if w.Sparse && w.WholeSparse {
		return true
	}
	return w.Whole
}

// IfGaps returns the watcher if it wants gaps, and otherwise nil. w may be nil.
func (w *Watcher) IfGaps() *Watcher {
	if w != nil && w.Gaps {
		return w
	}
	return nil
}
