package bulk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/rowformat"
)

const (
	// blockBytes is the usual capacity of a pipe.
	blockBytes = 64 << 10
	// chunkBytes keeps the input that is read but in no batch small.
	chunkBytes = 4 * blockBytes
	// backlogPause is how long lines wait for the next block after a full one, which suggests a backlog.
	// A backlog's first lines would otherwise wait for an acknowledgement, or an upload, of their own.
	backlogPause = 2 * time.Millisecond
	// After a signal, input is read until its pauses add up to drainPause, or for drainBytes more bytes:
	// the read-ahead plus the largest pipe. Lines that were written before the signal are then sent.
	drainPause = 200 * time.Millisecond
	drainBytes = 2*batchBytes + blockBytes
)

// chunk is a run of complete records.
type chunk struct {
	records []rowformat.Record
	bytes   int    // including line ends
	err     error  // what follows the records; io.EOF at the end of the input
	head    []byte // the start of the input, in the first chunk only

	moreReady bool // the next record has been read
}

// InputError is a fault at a line of the input. The rows before it are valid.
type InputError struct {
	at  rowformat.Place
	err error
}

func (e *InputError) Error() string { return fmt.Sprintf("%s: %v", e.at, e.err) }
func (e *InputError) Unwrap() error { return e.err }

var errLongRow = fmt.Errorf("longer than %d bytes, the limit for a row: split it", MaxLineBytes)

// block is the result of one read.
type block struct {
	data []byte
	err  error
}

// readBlocks may outlive done by one read, because a read of a terminal cannot be interrupted.
func readBlocks(r io.Reader, out chan<- block, done <-chan struct{}) {
	buf := make([]byte, blockBytes)
	for {
		n, err := r.Read(buf)
		select {
		case out <- block{bytes.Clone(buf[:n]), err}:
		case <-done:
			return
		}
		if err != nil {
			return
		}
	}
}

// readChunks splits the input into chunks of at most most bytes; a longer line is a chunk of its
// own. Complete lines are offered at once or after backlogPause, and then accumulate while the receiver
// is busy. If most exceeds batchBytes the input is a single append, and is not offered early. The last
// chunk has an error, which is the cause of ctx after a signal.
func readChunks(ctx context.Context, r io.Reader, split rowformat.Splitter, most int, out chan<- chunk) {
	defer close(out)
	sending, stop := graced(ctx, finishTime)
	defer stop()
	blocks := make(chan block, batchBytes/blockBytes)
	go readBlocks(r, blocks, sending.Done())
	s := lineSplitter{most: most, input: split, drainLeft: drainBytes, pauseLeft: drainPause}
	var backlogEnds <-chan time.Time // nil unless the last block was full
	for {
		full := s.fill()
		if !full && ctx.Err() != nil {
			s.drain(blocks, context.Cause(ctx))
			continue
		}
		input, output, signal := blocks, out, ctx.Done()
		if full {
			input, signal = nil, nil
		} else if len(s.chunk.records) == 0 || most > batchBytes || len(blocks) > 0 || backlogEnds != nil {
			output = nil
		}
		select {
		case b := <-input:
			s.add(b, context.Cause(ctx))
			backlogEnds = nil
			if len(b.data) == blockBytes {
				backlogEnds = time.After(backlogPause)
			}
		case <-backlogEnds:
			backlogEnds = nil
		case output <- s.chunk:
			if s.chunk.err != nil {
				return
			}
			s.chunk = chunk{records: make([]rowformat.Record, 0, len(s.chunk.records)*9/8)}
		case <-signal:
		case <-sending.Done():
			return
		}
	}
}

// lineSplitter moves complete records from the input to the next chunk.
type lineSplitter struct {
	most  int
	chunk chunk
	input rowformat.Splitter
	tail  []byte // the part of the last block that input does not have yet
	read  int    // bytes of input
	err   error  // what follows the input

	next    rowformat.Record
	hasNext bool // next did not fit the last chunk

	drainLeft int
	pauseLeft time.Duration
}

// add takes a block. The last line needs no line end, unless a signal may have cut it short.
func (s *lineSplitter) add(b block, signal error) {
	if s.read == len(s.chunk.head) {
		s.chunk.head = append(s.chunk.head, b.data[:min(len(b.data), rowformat.SniffBytes-s.read)]...)
	}
	// input copies what is added to an incomplete line, so it first gets only the end of that line.
	first := b.data
	if i := bytes.IndexByte(b.data, '\n'); i >= 0 && b.err == nil {
		first, s.tail = b.data[:i+1], b.data[i+1:]
	}
	s.input.Add(first)
	s.read, s.err = s.read+len(b.data), b.err
	switch {
	case !errors.Is(b.err, io.EOF):
	case signal != nil:
		s.err = signal
	default:
		s.input.Close()
	}
}

// drain takes one more block after a signal, or ends the input.
func (s *lineSplitter) drain(blocks <-chan block, signal error) {
	began := time.Now()
	select {
	case b := <-blocks:
		s.add(b, signal)
		s.drainLeft -= len(b.data)
		s.pauseLeft -= time.Since(began)
		if s.drainLeft > 0 {
			return
		}
	case <-time.After(s.pauseLeft):
		if len(blocks) > 0 {
			return
		}
	}
	s.err = signal
}

// fill reports whether the chunk can take no more records.
func (s *lineSplitter) fill() bool {
	c := &s.chunk
	for c.err == nil {
		var err error
		if !s.hasNext {
			s.next, s.hasNext, err = s.input.Next()
		}
		if !s.hasNext && err == nil && len(s.tail) > 0 {
			s.input.Add(s.tail)
			s.tail = nil
			continue
		}
		if !s.hasNext {
			if err = cmp.Or(err, s.endOfRecords()); err == nil {
				return false
			}
			c.err = &InputError{s.input.Place(), err}
			break
		}
		size := len(s.next.Data) + 1
		if len(c.records) == httpapi.MaxRows || len(c.records) > 0 && c.bytes+size > s.most {
			c.moreReady = true
			break
		}
		c.records, c.bytes, s.hasNext = append(c.records, s.next), c.bytes+size, false
	}
	return true
}

// endOfRecords returns why no further record can come, or nil.
func (s *lineSplitter) endOfRecords() error {
	longest := MaxLineBytes
	if s.input.Format == rowformat.Envelope {
		longest = maxEnvelopeBytes
	}
	switch n := s.input.Buffered(); {
	case n > longest:
		return errLongRow
	case n > 0 && s.err != nil:
		return fmt.Errorf("%w; this line is incomplete and was not sent", s.err)
	}
	return s.err
}

// graced lets what is under way when a command is interrupted end, so that it can be told.
func graced(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
			cancel(context.Cause(ctx))
		case <-out.Done():
		}
	})
	return out, func() { stop(); cancel(context.Canceled) }
}
