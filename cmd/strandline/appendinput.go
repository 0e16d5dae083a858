package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/strandline/strandline/internal/httpapi"
)

const (
	// blockBytes is the usual capacity of a pipe.
	blockBytes = 64 << 10
	// After a signal, input is read until its pauses add up to drainPause, or for drainBytes more bytes:
	// the read-ahead plus the largest pipe. Lines that were written before the signal are then sent.
	drainPause = 200 * time.Millisecond
	drainBytes = 2*batchBytes + blockBytes
)

// chunk is a run of complete lines.
type chunk struct {
	lines [][]byte
	first int   // the number of its first line
	bytes int   // including line ends
	err   error // what follows the lines; io.EOF at the end of the input
}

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
// own. Complete lines are offered at once and accumulate only while the receiver is busy. If most
// exceeds batchBytes the input is a single append, and is not offered early. The last chunk has
// an error, which is the cause of ctx after a signal.
func readChunks(ctx context.Context, r io.Reader, most int, out chan<- chunk) {
	defer close(out)
	sending, stop := graced(ctx, finishTime)
	defer stop()
	blocks := make(chan block, batchBytes/blockBytes)
	go readBlocks(r, blocks, sending.Done())
	s := lineSplitter{most: most, chunk: chunk{first: 1}, drainLeft: drainBytes, pauseLeft: drainPause}
	for {
		full := s.fill()
		if !full && ctx.Err() != nil {
			s.drain(blocks, context.Cause(ctx))
			continue
		}
		input, output, signal := blocks, out, ctx.Done()
		if full {
			input, signal = nil, nil
		} else if len(s.chunk.lines) == 0 || most > batchBytes || len(blocks) > 0 {
			output = nil
		}
		select {
		case b := <-input:
			s.add(b, context.Cause(ctx))
		case output <- s.chunk:
			if s.chunk.err != nil {
				return
			}
			s.chunk = chunk{first: s.chunk.first + len(s.chunk.lines)}
		case <-signal:
		case <-sending.Done():
			return
		}
	}
}

// lineSplitter moves complete lines from the input to the next chunk.
type lineSplitter struct {
	most    int
	chunk   chunk
	rest    []byte // input that is in no chunk yet
	scanned int    // this many bytes of rest have no line end
	err     error  // what follows rest

	drainLeft int
	pauseLeft time.Duration
}

// add takes a block. The last line needs no line end, unless a signal may have cut it short.
func (s *lineSplitter) add(b block, signal error) {
	s.rest, s.err = append(s.rest, b.data...), b.err
	switch {
	case !errors.Is(b.err, io.EOF):
	case signal != nil:
		s.err = signal
	case len(s.rest) > 0 && s.rest[len(s.rest)-1] != '\n':
		s.rest = append(s.rest, '\n')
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

// fill reports whether the chunk can take no more lines.
func (s *lineSplitter) fill() bool {
	c := &s.chunk
	for c.err == nil {
		tail, _, complete := bytes.Cut(s.rest[s.scanned:], []byte{'\n'})
		s.scanned += len(tail)
		switch n := s.scanned; {
		case n > maxLineBytes:
			c.err = fmt.Errorf("longer than %d bytes, the limit for a row: split it", maxLineBytes)
		case !complete && s.err == nil:
			return false
		case !complete && n > 0:
			c.err = fmt.Errorf("%w; this line is incomplete and was not sent", s.err)
		case !complete:
			c.err = s.err
		case len(c.lines) == httpapi.MaxRows, len(c.lines) > 0 && c.bytes+n+1 > s.most:
			return true
		default:
			c.lines, c.bytes = append(c.lines, s.rest[:n:n]), c.bytes+n+1
			s.rest, s.scanned = s.rest[n+1:], 0
		}
	}
	return true
}
