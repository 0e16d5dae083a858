package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/protocol/httpapi"
	"github.com/strandline/strandline/internal/protocol/rowformat"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Batches of the client: large enough that the fsync and the request are shared
// by many rows, small enough that a retry is cheap.
const (
	batchBytes  = 1 << 20
	postsAtOnce = 8
	// An append must fit one frame, together with its names and frameRowBytes for each row.
	frameHeadBytes = segment.MaxStreamName + segment.MaxProducerName + 51
	frameRowBytes  = 30
	maxLineBytes   = segment.MaxFrameBytes - frameHeadBytes - frameRowBytes
	// maxEnvelopeBytes fits an exported row with every byte escaped.
	maxEnvelopeBytes = 6*segment.MaxFrameBytes + 4096
	// finishTime is how long an interrupted append waits for the answers under way.
	finishTime = 5 * time.Second
)

// appender posts lines in batches, in order within each stream.
type appender struct {
	client  *client.Client
	decoder rowformat.Decoder // its Key is the stream
	ack     client.Ack
	results map[string]*appended
	streams *client.MultiAppender

	// producer of an input that is one append; zero: none.
	producer localtier.Producer
	ifLast   string
	whole    rowBatch // that append's rows so far, from all files
}

// run appends the input. The reader of the input ends with it, or with the process: nothing
// ends a read of a terminal.
func (ap *appender) run(ctx context.Context, in *appendSource) error {
	most := batchBytes
	if ap.producer.ID != "" {
		most = httpapi.MaxBodyBytes // one append, or a retry could not be told from it
	}
	reading, stop := context.WithCancel(ctx)
	sending, cancel := graced(ctx, finishTime)
	defer cancel()
	chunks := make(chan chunk)
	go readChunks(reading, in.text, ap.decoder.Format, most, chunks)
	defer func() {
		stop()
		for range chunks { //nolint:revive // wait for readChunks
		}
	}()
	for c := range chunks {
		in.warnIfEncoded(c.head)
		in.warnIfIndented(c.records)
		if ap.producer.ID != "" && c.err == nil {
			return tooMuch()
		}
		err := ap.take(sending, c)
		in.noteAssumedUTC(&ap.decoder)
		in.showProgress()
		if err != nil || errors.Is(c.err, io.EOF) {
			return err
		}
	}
	return context.Cause(ctx)
}

// rowBatch is the rows of one call to the client.
type rowBatch struct {
	index        map[string]int // stream to its place in rows; a lookup does not allocate the name
	rows         [][]segment.Row
	line, last   int // of the first and last rows
	count, bytes int
}

func (b *rowBatch) add(stream []byte, row segment.Row, line int) error {
	size := len(row.Payload) + len(row.Txn)
	if size > maxLineBytes {
		return errLongRow
	}
	if b.count == 0 {
		b.index, b.line = map[string]int{}, line
	}
	i, known := b.index[string(stream)]
	if !known {
		name := string(stream)
		if err := segment.CheckStream(name); err != nil {
			return err
		}
		i = len(b.rows)
		b.index[name], b.rows = i, append(b.rows, nil)
	}
	b.last = line
	b.rows[i], b.count, b.bytes = append(b.rows[i], row), b.count+1, b.bytes+size
	return nil
}

// fitsAsEnvelopes reports whether the request stays within batchBytes with one more row, even if
// all are sent in base64 with times. Chunks are sized for plain lines.
func (b *rowBatch) fitsAsEnvelopes(row *segment.Row) bool {
	const overhead = 128
	return (b.bytes+len(row.Payload)+len(row.Txn))*4/3+(b.count+len(b.rows)+1)*overhead <= batchBytes
}

// take posts a chunk. The lines before one that is refused are whole rows: they are not lost
// for it, unless the input is one append.
func (ap *appender) take(ctx context.Context, c chunk) error {
	if errors.Is(c.err, io.EOF) {
		c.err = nil
	}
	batch := ap.whole
	single, envelopes := ap.producer.ID != "", ap.sendsEnvelopes()
	for _, record := range c.records {
		var row segment.Row
		ok, err := ap.decoder.Decode(record.Data, &row)
		if !envelopes {
			row.Time = 0
		} else if ok && !single && !batch.fitsAsEnvelopes(&row) {
			if err := ap.send(ctx, &batch); err != nil {
				return err
			}
			batch = rowBatch{}
		}
		if ok {
			err = batch.add(ap.decoder.Key, row, record.Line)
		}
		if errors.Is(err, rowformat.ErrNeedsJSON) {
			err = fmt.Errorf("%w; use --format json to store each JSON value or array element whole", err)
		}
		if err != nil {
			c.err = &inputError{record.Line, err}
			break
		}
	}
	exceedsOneAppend := batch.count > httpapi.MaxRows || batch.bytes+frameRowBytes*(batch.count-1) > maxLineBytes
	switch {
	case single && c.err != nil:
		return c.err
	case single && exceedsOneAppend:
		return tooMuch()
	case single:
		ap.whole = batch // appendFiles sends it after the last file
		return nil
	}
	return errors.Join(c.err, ap.send(ctx, &batch))
}

// sendsEnvelopes reports whether rows can have more than a payload.
func (ap *appender) sendsEnvelopes() bool {
	return ap.decoder.Format == rowformat.Envelope || ap.decoder.TimeField != "" || len(ap.decoder.Txn) > 0
}

func (ap *appender) send(ctx context.Context, b *rowBatch) error {
	streams := make(map[string][]segment.Row, len(b.index))
	for name, i := range b.index {
		streams[name] = b.rows[i]
	}
	err := ap.post(ctx, streams)
	switch {
	case err != nil && len(streams) < len(b.index):
		return fmt.Errorf("%w; lines %d to %d were acknowledged only in part, without the rows of %s",
			err, b.line, b.last, describeStreams(slices.Sorted(maps.Keys(streams))))
	case err != nil && len(ap.results) > 0:
		return fmt.Errorf("the batch from line %d: %w", b.line, err)
	}
	return err
}

// describeStreams names the first few of some streams.
func describeStreams(names []string) string {
	const most = 10
	text := fmt.Sprintf("%s %q", countOf(len(names), "stream"), names[:min(len(names), most)])
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}

// post appends each stream's rows and records what was acknowledged. After an error, streams
// holds only those that were not.
func (ap *appender) post(ctx context.Context, streams map[string][]segment.Row) error {
	if ap.producer.ID == "" {
		acked, err := ap.streams.Append(ctx, streams)
		for _, res := range acked {
			ap.record(res.Stream, res)
			delete(streams, res.Stream)
		}
		return err
	}
	for stream, rows := range streams { // at most one
		res, err := ap.client.Append(ctx, stream, rows, client.AppendOptions{
			Ack: ap.ack, ExactTimes: ap.sendsEnvelopes(), Producer: ap.producer.ID, Sequence: ap.producer.Sequence, IfLast: ap.ifLast,
			ReportRepeat: true,
		})
		if err != nil {
			return err
		}
		ap.record(stream, res)
	}
	return nil
}

func (ap *appender) record(stream string, res client.Appended) {
	r := ap.results[stream]
	if r == nil {
		r = &appended{Stream: stream, Epoch: res.Epoch, Shard: res.Shard, Term: res.Term, First: res.First, FirstToken: res.FirstToken}
		ap.results[stream] = r
	}
	r.Term, r.Last, r.LastToken, r.Repeated = res.Term, res.Last, res.LastToken, res.Repeated
	r.Rows += int64(res.Rows)
}

// rows is how many are acknowledged.
func (ap *appender) rows() (n int64) {
	for _, r := range ap.results {
		n += r.Rows
	}
	return n
}

func (ap *appender) sorted() []appended {
	all := make([]appended, 0, len(ap.results))
	for _, r := range ap.results {
		all = append(all, *r)
	}
	slices.SortFunc(all, func(x, y appended) int { return strings.Compare(x.Stream, y.Stream) })
	return all
}
