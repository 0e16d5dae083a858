package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/rowformat"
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
	batches batchPipeline
	sent    sentBatches

	// producer of an input that is one append; zero: none.
	producer localtier.Producer
	ifLast   string
}

// run appends the input. The reader of the input ends with it, or with the process: nothing
// ends a read of a terminal.
func (ap *appender) run(ctx context.Context, in *appendSource) error {
	most := chunkBytes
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
	if ap.producer.ID != "" {
		return ap.takeWhole(ctx, in, chunks)
	}
	return ap.sendChunks(sending, in, chunks)
}

// takeWhole adds a file to an input that is one append. appendFiles sends it after the last file.
func (ap *appender) takeWhole(ctx context.Context, in *appendSource, chunks <-chan chunk) error {
	c, open := <-chunks
	if !open {
		return context.Cause(ctx)
	}
	if err := in.inspect(c); err != nil {
		return err
	}
	if c.err == nil {
		return tooMuch()
	}
	if err := ap.take(ctx, in, c); err != nil {
		return err
	}
	if b := ap.batches.next; b.count > httpapi.MaxRows || b.bytes+frameRowBytes*(b.count-1) > maxLineBytes {
		return tooMuch()
	}
	return nil
}

// sendChunks sends the input up to its end or its first bad line. Rows wait only while a batch is
// in flight, or while more input has already been read.
func (ap *appender) sendChunks(ctx context.Context, in *appendSource, chunks <-chan chunk) error {
	p := &ap.batches
	moreReady := false
	for p.err == nil {
		if p.inFlight == nil && !moreReady {
			p.start(ctx)
		}
		select {
		case <-p.bulkEnded():
			p.start(ctx)
		case result := <-p.inFlight:
			p.finished(result)
		case c, open := <-chunks:
			if !open { // finishTime has passed since a signal
				<-ctx.Done()
				return firstOf(p.abandon(ctx), context.Cause(ctx))
			}
			if err := in.inspect(c); err != nil {
				return ap.finish(ctx, err)
			}
			err := ap.take(ctx, in, c)
			if err != nil || c.err != nil {
				return ap.finish(ctx, err)
			}
			moreReady = c.moreReady
		}
	}
	return p.err
}

// finish sends the last batch. If an earlier one fails, the input's error is omitted, because it
// would suggest that the lines before it were stored.
func (ap *appender) finish(ctx context.Context, inputErr error) error {
	ap.batches.wait()
	if ap.batches.err != nil {
		return ap.batches.err
	}
	return errors.Join(inputErr, ap.batches.flush(ctx))
}

// take adds a chunk's rows to the next batch, and starts each batch that is full. The rows before
// a bad line are kept. The end of the input is no error.
func (ap *appender) take(ctx context.Context, in *appendSource, c chunk) error {
	defer in.showProgress()
	defer in.noteAssumedUTC(&ap.decoder)
	p := &ap.batches
	var row segment.Row
	for _, record := range c.records {
		ok, err := ap.decoder.DecodeRecord(record, &row)
		if !p.next.envelopes {
			row.Time = 0
		}
		if ok && !p.next.fits(&row, p.limit) {
			p.startFull(ctx)
		}
		if p.err != nil {
			return p.err
		}
		if ok {
			err = p.next.add(ap.decoder.Key, &row, record.Line)
		}
		if errors.Is(err, rowformat.ErrNeedsJSON) {
			err = fmt.Errorf("%w; use --format json to store each JSON value or array element whole", err)
		}
		if err != nil {
			return &inputError{record.Place(), err}
		}
		p.next.inputBytes += len(record.Data) + 1
	}
	if errors.Is(c.err, io.EOF) {
		return nil
	}
	return c.err
}

// sendsEnvelopes reports whether rows can have more than a payload.
func (ap *appender) sendsEnvelopes() bool {
	return ap.decoder.Format == rowformat.Envelope || ap.decoder.TimeField != "" || len(ap.decoder.Txn) > 0
}

// send appends a batch, which may be empty. Unless more follows, it returns once every batch is acknowledged.
func (ap *appender) send(ctx context.Context, b *rowBatch, more bool) error {
	ap.sent.add(b)
	for i, round := range b.rounds {
		streams := make(map[string][]segment.Row, len(round))
		for _, s := range round {
			streams[s.stream] = s.rows
		}
		waits := !more && i == len(b.rounds)-1
		if err := ap.settle(ap.post(ctx, streams, waits)); err != nil {
			return err
		}
	}
	if more {
		return nil
	}
	return ap.settle(ap.streams.Wait(ctx))
}

// settle records what was acknowledged, and adds the lines that a failure concerns.
func (ap *appender) settle(acked []client.Appended, err error) error {
	for _, res := range acked {
		ap.record(res.Stream, res)
		ap.sent.acknowledge(res.Stream)
	}
	if err == nil {
		return nil
	}
	b := ap.sent.outstanding()
	if partial := partialFailure(b, err); partial != nil {
		return partial
	}
	if len(ap.results) > 0 {
		return fmt.Errorf("the batch from line %d: %w", b.line, err)
	}
	return err
}

// post appends each stream's rows, and returns the appends that have been acknowledged since the last call.
func (ap *appender) post(ctx context.Context, streams map[string][]segment.Row, waits bool) (acked []client.Appended, _ error) {
	if ap.producer.ID == "" && waits {
		return ap.streams.Append(ctx, streams)
	}
	if ap.producer.ID == "" {
		return ap.streams.Send(ctx, streams)
	}
	for stream, rows := range streams { // at most one
		res, err := ap.client.Append(ctx, stream, rows, client.AppendOptions{
			Ack: ap.ack, ExactTimes: ap.sendsEnvelopes(), Producer: ap.producer.ID, Sequence: ap.producer.Sequence, IfLast: ap.ifLast,
			ReportRepeat: true,
		})
		if err != nil {
			return nil, err
		}
		res.Stream = stream
		acked = append(acked, res)
	}
	return acked, nil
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
