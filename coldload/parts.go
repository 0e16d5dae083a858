package coldload

import (
	"context"
	"math"
	"slices"

	"github.com/strandline/strandline/segment"
)

// Chunks are decoded only shortly before their rows are needed. A long read-ahead then takes little
// memory, and the same few buffers stay in the processor's cache.
const (
	// partBytes is about how much one goroutine decodes.
	partBytes = 1 << 20
	// partsAhead is how many parts a read of one stream decodes while it delivers another.
	partsAhead = 4
)

// part is consecutive chunks of one range. raw and err are set when done is closed.
type part struct {
	of     *fetched
	pieces []piece
	last   bool   // of its range
	buffer []byte // nil if no chunk is encoded
	cost   int64  // in pipeline.decoded

	raw  [][]byte
	err  error
	done chan struct{}
}

// decodeAll splits the ranges into parts, until there are no more or the read stops.
func (p *pipeline) decodeAll(ctx context.Context) {
	for f := range p.queue {
		<-f.done
		for rest := f.group.pieces; len(rest) > 0; {
			g := nextGroup(rest, math.MaxInt64, math.MaxInt64, min(partBytes, p.room/4))
			rest = rest[len(g.pieces):]
			pt := &part{of: f, pieces: g.pieces, last: len(rest) == 0, err: f.err, done: make(chan struct{})}
			if !p.startPart(ctx, pt, g.raw) || f.err != nil {
				return
			}
		}
	}
}

// startPart waits for memory and a place in the queue. It returns false if the read has stopped.
func (p *pipeline) startPart(ctx context.Context, pt *part, rawBytes int64) bool {
	encoded := pt.err == nil && slices.ContainsFunc(pt.pieces, func(p piece) bool { return p.chunk.Codec != segment.CodecNone })
	if encoded {
		pt.cost = min(bufferBytes(rawBytes), p.room/2)
	}
	if p.decoded.Acquire(ctx, pt.cost) != nil {
		return false
	}
	select {
	case p.parts <- pt:
	case <-ctx.Done():
		return false
	}
	p.workers.Go(func() error {
		defer close(pt.done)
		if encoded {
			pt.buffer = p.buffers.lend(rawBytes, p.bufferLimit())
		}
		if pt.err == nil {
			pt.err = p.decode(ctx, pt)
		}
		return nil
	})
	return true
}

// decode verifies and decodes a part's chunks. Those without a codec stay in the range's body.
func (p *pipeline) decode(ctx context.Context, pt *part) error {
	pt.raw = make([][]byte, len(pt.pieces))
	free := pt.buffer
	for i := range pt.pieces {
		pc := &pt.pieces[i]
		decode := func(stored []byte) (err error) {
			pt.raw[i], err = segment.DecodeChunkInto(free, &pc.chunk, stored)
			return err
		}
		if decode(pt.of.group.storedIn(pt.of.body, pc)) != nil {
			if err := p.reader.reread(ctx, pc, decode); err != nil {
				return err
			}
		}
		if pc.chunk.Codec != segment.CodecNone {
			free = free[len(pt.raw[i]):]
		}
	}
	return nil
}

// release frees a part whose rows were delivered, and its range with the last one.
func (p *pipeline) release(pt *part) {
	if pt.buffer != nil {
		p.buffers.back(pt.buffer)
	}
	p.decoded.Release(pt.cost)
	if pt.last {
		p.delivered(pt.of)
	}
}
