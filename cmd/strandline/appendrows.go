package main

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
	// finishTime is how long an interrupted append waits for the answers under way.
	finishTime = 5 * time.Second
)

// appender posts lines in batches, in order within each stream.
type appender struct {
	client  *client.Client
	route   func(line []byte) (string, error)
	ack     client.Ack
	results map[string]*appended
	streams *client.MultiAppender

	// producer of an input that is one append; zero: none.
	producer localtier.Producer
}

// run appends the input. The reader of the input ends with it, or with the process: nothing
// ends a read of a terminal.
func (ap *appender) run(ctx context.Context, a *app) error {
	bar := a.progress(-1, "appending")
	defer func() { _ = bar.Finish() }() // a bar that cannot be drawn is no reason to fail
	ap.streams = ap.client.NewMultiAppender(client.AppendOptions{Ack: ap.ack})
	most := batchBytes
	if ap.producer.ID != "" {
		most = httpapi.MaxBodyBytes // one append, or a retry could not be told from it
	}
	reading, stop := context.WithCancel(ctx)
	sending, cancel := graced(ctx, finishTime)
	defer cancel()
	chunks := make(chan chunk)
	go readChunks(reading, a.in, most, chunks)
	defer func() {
		stop()
		for range chunks { //nolint:revive // wait for readChunks
		}
	}()
	for c := range chunks {
		if ap.producer.ID != "" && (c.err == nil || c.bytes+(frameRowBytes-1)*len(c.lines) > maxLineBytes+frameRowBytes) {
			return tooMuch()
		}
		_ = bar.Add(c.bytes) // likewise
		if err := ap.take(sending, c); err != nil || errors.Is(c.err, io.EOF) {
			return err
		}
	}
	return context.Cause(ctx)
}

// take posts a chunk. The lines before one that is refused are whole rows: they are not lost
// for it, unless the input is one append.
func (ap *appender) take(ctx context.Context, c chunk) error {
	if c.err != nil && !errors.Is(c.err, io.EOF) {
		c.err = fmt.Errorf("line %d: %w", c.first+len(c.lines), c.err)
	} else {
		c.err = nil
	}
	streams := map[string][]segment.Row{}
	for i, line := range c.lines {
		stream, err := ap.route(line)
		if err != nil {
			c.err = fmt.Errorf("line %d: %w", c.first+i, err)
			break
		}
		streams[stream] = append(streams[stream], segment.Row{Payload: line})
	}
	if c.err != nil && ap.producer.ID != "" {
		return c.err
	}
	return errors.Join(c.err, ap.post(ctx, streams))
}

// post appends each stream's rows and records what was acknowledged.
func (ap *appender) post(ctx context.Context, streams map[string][]segment.Row) error {
	if ap.producer.ID == "" {
		acked, err := ap.streams.Append(ctx, streams)
		for _, res := range acked {
			ap.record(res.Stream, res)
		}
		return err
	}
	for stream, rows := range streams { // at most one
		res, err := ap.client.Append(ctx, stream, rows, client.AppendOptions{Ack: ap.ack, Producer: ap.producer.ID, Sequence: ap.producer.Sequence})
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
	r.Term, r.Last, r.LastToken = res.Term, res.Last, res.LastToken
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
