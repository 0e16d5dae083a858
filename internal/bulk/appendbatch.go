package bulk

import (
	"time"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

// Every append costs the writer, the readers and the auditor about as much as dozens of rows. So
// when input for many streams is backed up, a batch grows beyond batchBytes.
const (
	// streamBytes is the mean size of an append above which a larger batch gains little.
	streamBytes = 64 << 10
	// maxBatchMemory limits the batch in flight and the next. The client limits those that await their acknowledgement.
	maxBatchMemory = 48 << 20
	rowMemory      = 96
	streamMemory   = 256
	// batchTime is how long a large batch should take, so that two end well within finishTime.
	batchTime = 1500 * time.Millisecond
	// batchGrowth keeps a few quick rows from being taken for a fast connection.
	batchGrowth = 8
)

// nextBatchLimit returns the most bytes for a batch, given the size and duration of the last one.
func nextBatchLimit(bytes int, took time.Duration) int {
	return int(int64(bytes) * int64(batchTime) / int64(max(took, batchTime/batchGrowth)))
}

// rowBatch is the rows of consecutive lines, grouped into appends.
type rowBatch struct {
	envelopes bool // rows are sent with more than their payloads
	atomic    bool // a stream's rows are one append, whatever their size

	// rounds are sent in order. Round n has each stream's nth append.
	rounds [][]*streamAppend
	newest map[string]*streamAppend // each stream's last append
	recent *streamAppend            // has the last row

	// New appends get meanRows of spare while it lasts, so that few of them have to grow.
	spare    []segment.Row
	meanRows int

	line, last   int // of the first and last rows
	count, bytes int // rows, and their payloads and transaction IDs
	bodyBytes    int // the most that the rows take in requests
	inputBytes   int // the records, which the rows keep in memory
}

// streamAppend is one append.
type streamAppend struct {
	stream       string
	rows         []segment.Row
	round        int
	line         int // of the first row
	bodyBytes    int
	acknowledged bool
}

// successor returns an empty batch with space for as many rows as b has.
func (b *rowBatch) successor() *rowBatch {
	streams := max(len(b.newest), 1)
	mean := b.count/streams*9/8 + 1
	return &rowBatch{envelopes: b.envelopes, spare: make([]segment.Row, mean*streams), meanRows: mean}
}

// bodySize is the most that a row takes in a request. An envelope may be in base64, with a time.
func (b *rowBatch) bodySize(row *segment.Row) int {
	const envelopeBytes = 128
	if b.envelopes {
		return (len(row.Payload)+len(row.Txn))*4/3 + envelopeBytes
	}
	return len(row.Payload) + 1
}

// fits reports whether the batch can take another row. limit comes from nextBatchLimit.
func (b *rowBatch) fits(row *segment.Row, limit int) bool {
	if b.atomic || b.count == 0 {
		return true
	}
	streams := len(b.newest)
	memory := b.inputBytes + b.count*rowMemory + streams*streamMemory
	if b.count == httpapi.MaxRows || memory >= maxBatchMemory {
		return false
	}
	size := b.bodyBytes + b.bodySize(row)
	return size <= batchBytes || size <= limit && size/streamBytes < streams
}

func (b *rowBatch) add(stream []byte, row *segment.Row, line int) error {
	size, bodySize := len(row.Payload)+len(row.Txn), b.bodySize(row)
	if size > MaxLineBytes {
		return errLongRow
	}
	to := b.recent
	if to == nil || to.stream != string(stream) {
		to = b.newest[string(stream)]
	}
	switch {
	case to == nil:
		name := string(stream)
		if err := segment.CheckStream(name); err != nil {
			return err
		}
		to = b.startAppend(name, 0, line)
	case !b.atomic && to.bodyBytes+bodySize > batchBytes:
		to = b.startAppend(to.stream, to.round+1, line)
	}
	if n := len(to.rows); n == cap(to.rows) { // append would grow a long slice in many small steps
		to.rows = append(make([]segment.Row, 0, max(2*n, 2)), to.rows...)
	}
	to.rows = append(to.rows, *row)
	to.bodyBytes += bodySize
	b.recent, b.last = to, line
	b.count++
	b.bytes += size
	b.bodyBytes += bodySize
	return nil
}

func (b *rowBatch) startAppend(stream string, round, line int) *streamAppend {
	if b.count == 0 {
		b.newest, b.line = map[string]*streamAppend{}, line
	}
	if round == len(b.rounds) {
		b.rounds = append(b.rounds, nil)
	}
	s := &streamAppend{stream: stream, round: round, line: line}
	if n := b.meanRows; n <= len(b.spare) {
		s.rows, b.spare = b.spare[:0:n], b.spare[n:]
	}
	b.rounds[round] = append(b.rounds[round], s)
	b.newest[stream] = s
	return s
}
