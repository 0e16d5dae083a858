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
	// maxBatchMemory limits the batch in flight and the next. The client keeps two such batches until
	// they are acknowledged, so they share an upload. It counts rows and streams as these constants do.
	maxBatchMemory = 72 << 20
	rowMemory      = 80
	streamMemory   = 384
	// batchTime is how long a large batch should take, so that two end well within finishTime.
	batchTime = 1500 * time.Millisecond
	// batchGrowth keeps a few quick rows from being taken for a fast connection.
	batchGrowth = 8
)

// The appends of more than cachedStreams do not stay in the CPU's cache. They are then looked up for
// queuedRows at a time, in a loop that is short enough for the CPU to overlap its cache misses.
const (
	cachedStreams = 1000
	queuedRows    = 512
)

// nextBatchLimit returns the most bytes for a batch, given the size and duration of the last one.
func nextBatchLimit(bytes int, took time.Duration) int {
	return int(int64(bytes) * int64(batchTime) / int64(max(took, batchTime/batchGrowth)))
}

// rowBatch is the rows of consecutive lines. It is filled by add, and group then makes it ready to send.
type rowBatch struct {
	envelopes bool // rows are sent with more than their payloads
	atomic    bool // a stream's rows are one append, whatever their size

	// rounds are sent in order. Round n has each stream's nth append.
	rounds [][]*streamAppend
	newest map[string]*streamAppend // each stream's last append
	recent *streamAppend            // has the last row

	// Until group, rows are in the order of the input. The first ones have an entry in appendOf, and
	// the others in queued.
	rows     []segment.Row
	appendOf []*streamAppend
	queued   []queuedRow

	line, last   int // of the first and last rows
	count, bytes int // rows, and their payloads and transaction IDs
	bodyBytes    int // the most that the rows take in requests
	inputBytes   int // the records, which the rows keep in memory
}

// streamAppend is one append.
type streamAppend struct {
	stream       string
	rows         []segment.Row // set by group
	count        int
	round        int
	line         int // of the first row
	bodyBytes    int
	acknowledged bool
}

// queuedRow is a row whose append has not been looked up yet.
type queuedRow struct {
	stream         string
	line, bodySize int
}

// group gives each append its rows. It returns the next batch, which takes over b's spare memory.
func (b *rowBatch) group() *rowBatch {
	b.placeQueued()
	next := &rowBatch{envelopes: b.envelopes, appendOf: b.appendOf[:0], queued: b.queued}
	if isOneAppend := len(b.newest) == 1 && len(b.rounds) == 1; isOneAppend {
		b.recent.rows, next.rows = b.rows, make([]segment.Row, 0, b.count*9/8+1)
	} else {
		b.distributeRows()
		clear(b.rows)
		next.rows = b.rows[:0]
	}
	clear(b.appendOf)
	b.rows, b.appendOf, b.queued, b.newest = nil, nil, nil, nil
	return next
}

// distributeRows copies the rows to their appends, which share one array of the exact size.
func (b *rowBatch) distributeRows() {
	free := make([]segment.Row, len(b.rows))
	for _, round := range b.rounds {
		for _, s := range round {
			s.rows, free = free[:0:s.count], free[s.count:]
		}
	}
	for i, s := range b.appendOf {
		s.rows = append(s.rows, b.rows[i])
	}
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
	memory := b.inputBytes + b.count*rowMemory + (streams+len(b.queued))*streamMemory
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
	if err := b.placeOrQueue(stream, line, bodySize); err != nil {
		return err
	}
	if n := len(b.rows); n == cap(b.rows) { // append would grow a long slice in many small steps
		b.rows = append(make([]segment.Row, 0, max(2*n, 2)), b.rows...)
	}
	b.rows, b.last = append(b.rows, *row), line
	b.count++
	b.bytes += size
	b.bodyBytes += bodySize
	return nil
}

// placeOrQueue finds the append for the next row, now or later. It refuses an invalid stream name now.
func (b *rowBatch) placeOrQueue(stream []byte, line, bodySize int) error {
	to := b.recent
	if len(b.newest) <= cachedStreams && (to == nil || to.stream != string(stream)) {
		to = b.newest[string(stream)]
	}
	if len(b.queued) == 0 && to != nil && to.stream == string(stream) {
		b.place(to, queuedRow{to.stream, line, bodySize})
		return nil
	}
	name := string(stream)
	if err := segment.CheckStream(name); err != nil {
		return err
	}
	b.queued = append(b.queued, queuedRow{name, line, bodySize})
	if len(b.newest) <= cachedStreams || len(b.queued) == queuedRows {
		b.placeQueued()
	}
	return nil
}

func (b *rowBatch) placeQueued() {
	for _, row := range b.queued {
		b.place(b.newest[row.stream], row)
	}
	b.queued = b.queued[:0]
}

// place adds a row to its stream's last append, which is nil if there is none, or to a new one.
func (b *rowBatch) place(to *streamAppend, row queuedRow) {
	switch {
	case to == nil:
		to = b.startAppend(row.stream, 0, row.line)
	case !b.atomic && to.bodyBytes+row.bodySize > batchBytes:
		to = b.startAppend(to.stream, to.round+1, row.line)
	}
	to.count++
	to.bodyBytes += row.bodySize
	b.appendOf, b.recent = append(b.appendOf, to), to
}

func (b *rowBatch) startAppend(stream string, round, line int) *streamAppend {
	if b.newest == nil {
		b.newest, b.line = map[string]*streamAppend{}, line
	}
	if round == len(b.rounds) {
		b.rounds = append(b.rounds, nil)
	}
	s := &streamAppend{stream: stream, round: round, line: line}
	b.rounds[round] = append(b.rounds[round], s)
	b.newest[stream] = s
	return s
}
