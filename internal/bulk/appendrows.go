package bulk

import (
	"cmp"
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
	batchBytes = 1 << 20
	// An append must fit one frame, together with its names and frameRowBytes for each row.
	frameHeadBytes = segment.MaxStreamName + segment.MaxProducerName + 51
	frameRowBytes  = 30
	// MaxLineBytes is the longest row.
	MaxLineBytes = segment.MaxFrameBytes - frameHeadBytes - frameRowBytes
	// maxEnvelopeBytes fits an exported row with every byte escaped.
	maxEnvelopeBytes = 6*segment.MaxFrameBytes + 4096
	// finishTime is how long an interrupted append waits for the answers under way.
	finishTime = 5 * time.Second
)

// Options say how rows are appended.
type Options struct {
	Client  *client.Client
	Decoder rowformat.Decoder // its Key is the stream
	Ack     client.Ack
	// Producer makes all of the input one append, which IfLast can make conditional.
	Producer localtier.Producer
	IfLast   string
}

// Source is one file or pipe.
type Source interface {
	// Text is the input after decoding.
	Text() io.Reader
	// Inspect may refuse records before they are sent. head is the start of the input, in the first call only.
	Inspect(head []byte, records []rowformat.Record) error
	// Decoded is called after each run of records, for progress and warnings.
	Decoded(*rowformat.Decoder)
}

// Appender posts lines in batches, in order within each stream. Call Run for each source, then Finish.
type Appender struct {
	Options
	// Results has what was acknowledged, by stream.
	Results map[string]*Result

	streams *client.MultiAppender
	batches batchPipeline
	sent    sentBatches
}

// NewAppender returns an Appender that has sent nothing.
func NewAppender(o Options) *Appender {
	ap := &Appender{Options: o, Results: map[string]*Result{}}
	ap.streams = o.Client.NewMultiAppender(client.AppendOptions{Ack: o.Ack, ExactTimes: ap.sendsEnvelopes()})
	ap.batches = batchPipeline{send: ap.send, next: &rowBatch{envelopes: ap.sendsEnvelopes(), atomic: o.Producer.ID != ""}}
	return ap
}

// Finish sends an input that is one append. Run has sent any other.
func (ap *Appender) Finish(ctx context.Context) error {
	if ap.Producer.ID == "" {
		return nil
	}
	sending, cancel := graced(ctx, finishTime)
	defer cancel()
	return ap.batches.flush(sending)
}

// Run appends the input. The reader of the input ends with it, or with the process: nothing
// ends a read of a terminal.
func (ap *Appender) Run(ctx context.Context, in Source) error {
	most := chunkBytes
	if ap.Producer.ID != "" {
		most = httpapi.MaxBodyBytes // one append, or a retry could not be told from it
	}
	reading, stop := context.WithCancel(ctx)
	sending, cancel := graced(ctx, finishTime)
	defer cancel()
	chunks := make(chan chunk)
	go readChunks(reading, in.Text(), ap.Decoder.Splitter(), most, chunks)
	defer func() {
		stop()
		for range chunks { //nolint:revive // wait for readChunks
		}
	}()
	if ap.Producer.ID != "" {
		return ap.takeWhole(ctx, in, chunks)
	}
	return ap.sendChunks(sending, in, chunks)
}

// takeWhole adds a file to an input that is one append. Finish sends it after the last file.
func (ap *Appender) takeWhole(ctx context.Context, in Source, chunks <-chan chunk) error {
	c, open := <-chunks
	if !open {
		return context.Cause(ctx)
	}
	if err := in.Inspect(c.head, c.records); err != nil {
		return err
	}
	if c.err == nil {
		return tooMuch()
	}
	if err := ap.take(ctx, in, c); err != nil {
		return err
	}
	if b := ap.batches.next; b.count > httpapi.MaxRows || b.bytes+frameRowBytes*(b.count-1) > MaxLineBytes {
		return tooMuch()
	}
	return nil
}

// sendChunks sends the input up to its end or its first bad line. Rows wait only while a batch is
// in flight, or while more input has already been read.
func (ap *Appender) sendChunks(ctx context.Context, in Source, chunks <-chan chunk) error {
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
				return cmp.Or(p.abandon(ctx), context.Cause(ctx))
			}
			if err := in.Inspect(c.head, c.records); err != nil {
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
func (ap *Appender) finish(ctx context.Context, inputErr error) error {
	ap.batches.wait()
	if ap.batches.err != nil {
		return ap.batches.err
	}
	return errors.Join(inputErr, ap.batches.flush(ctx))
}

// take adds a chunk's rows to the next batch, and starts each batch that is full. The rows before
// a bad line are kept. The end of the input is no error.
func (ap *Appender) take(ctx context.Context, in Source, c chunk) error {
	defer in.Decoded(&ap.Decoder)
	p := &ap.batches
	var row segment.Row
	for _, record := range c.records {
		ok, err := ap.Decoder.DecodeRecord(record, &row)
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
			err = p.next.add(ap.Decoder.Key, &row, record.Line)
		}
		if errors.Is(err, rowformat.ErrNeedsJSON) {
			err = fmt.Errorf("%w; use --format json to store each JSON value or array element whole", err)
		}
		if err != nil {
			return &InputError{record.Place(), err}
		}
		p.next.inputBytes += len(record.Data) + 1
	}
	if errors.Is(c.err, io.EOF) {
		return nil
	}
	return c.err
}

// sendsEnvelopes reports whether rows can have more than a payload.
func (ap *Appender) sendsEnvelopes() bool {
	return ap.Decoder.Format == rowformat.Envelope || ap.Decoder.TimeField != "" || len(ap.Decoder.Txn) > 0
}

// send appends a batch, which may be empty. Unless more follows, it returns once every batch is acknowledged.
func (ap *Appender) send(ctx context.Context, b *rowBatch, more bool) error {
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
func (ap *Appender) settle(acked []client.Appended, err error) error {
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
	if len(ap.Results) > 0 {
		return fmt.Errorf("the batch from line %d: %w", b.line, err)
	}
	return err
}

// post appends each stream's rows, and returns the appends that have been acknowledged since the last call.
func (ap *Appender) post(ctx context.Context, streams map[string][]segment.Row, waits bool) (acked []client.Appended, _ error) {
	if ap.Producer.ID == "" && waits {
		return ap.streams.Append(ctx, streams)
	}
	if ap.Producer.ID == "" {
		return ap.streams.Send(ctx, streams)
	}
	for stream, rows := range streams { // at most one
		res, err := ap.Client.Append(ctx, stream, rows, client.AppendOptions{
			Ack: ap.Ack, ExactTimes: ap.sendsEnvelopes(), Producer: ap.Producer.ID, Sequence: ap.Producer.Sequence, IfLast: ap.IfLast,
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

func (ap *Appender) record(stream string, res client.Appended) {
	r := ap.Results[stream]
	if r == nil {
		r = &Result{Stream: stream, Epoch: res.Epoch, Shard: res.Shard, Term: res.Term, First: res.First, FirstToken: res.FirstToken}
		ap.Results[stream] = r
	}
	r.Term, r.Last, r.LastToken, r.Repeated = res.Term, res.Last, res.LastToken, res.Repeated
	r.Rows += int64(res.Rows)
}

// Rows is how many are acknowledged.
func (ap *Appender) Rows() (n int64) {
	for _, r := range ap.Results {
		n += r.Rows
	}
	return n
}

// Sorted returns the results by stream.
func (ap *Appender) Sorted() []Result {
	all := make([]Result, 0, len(ap.Results))
	for _, r := range ap.Results {
		all = append(all, *r)
	}
	slices.SortFunc(all, func(x, y Result) int { return strings.Compare(x.Stream, y.Stream) })
	return all
}

// tooMuch refuses an input that is to be one append.
func tooMuch() error {
	return fmt.Errorf("with --producer or --if-last the input is one append, of at most %d rows and %d bytes (each row adds %d); nothing was sent: split the input",
		httpapi.MaxRows, MaxLineBytes, frameRowBytes)
}
