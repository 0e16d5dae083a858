package coldload

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/segment"
)

// group is one ranged GET: neighbouring pieces of one object.
type group struct {
	pieces []piece
	offset int64
	length int64
	raw    int64 // of its pieces, decoded
}

// rawPerByte is how many decoded bytes count as one byte of read-ahead. Ranges wait in their stored
// form, so this only bounds the rows that a read downloads in vain if it stops.
const rawPerByte = 4

// cost is the read-ahead that the group takes until it is delivered.
func (g *group) cost() int64 { return bufferBytes(max(g.length, g.raw/rawPerByte)) }

// storedIn returns a piece's part of the group's body.
func (g *group) storedIn(body []byte, p *piece) []byte {
	return body[p.chunk.Offset-g.offset:][:p.chunk.Stored]
}

// rawBytes is the space to decode a chunk in. DecodeChunk refuses a length outside this range.
func rawBytes(c *segment.Chunk) int64 { return min(max(c.Raw, 0), segment.ChunkRawMax) }

// coalesce joins pieces that stand near each other in one object into one range.
func coalesce(pieces []piece, gapBytes, maxStored, maxRaw int64) []group {
	var out []group
	for len(pieces) > 0 {
		g := nextGroup(pieces, gapBytes, maxStored, maxRaw)
		out, pieces = append(out, g), pieces[len(g.pieces):]
	}
	return out
}

// gapWithin returns the largest gap within one GET of these pieces, up to a limit. In a read by time a gap
// has rows of other times, which are left out as far as a few rounds of GETs allow.
func (r *Reader) gapWithin(times timeRange, pieces []piece, limit int64) int64 {
	const rounds = 8
	if !times.bounded() {
		return limit
	}
	for gap := int64(scanGapBytes); gap < limit; gap *= 4 {
		if len(coalesce(pieces, gap, math.MaxInt64, math.MaxInt64)) <= rounds*r.smallGets() {
			return gap
		}
	}
	return limit
}

// nextGroup joins the leading pieces, at least one, up to a stored and a decoded size.
func nextGroup(pieces []piece, gapBytes, maxStored, maxRaw int64) group {
	g := group{offset: pieces[0].chunk.Offset}
	for i := range pieces {
		c := &pieces[i].chunk
		gap, length, raw := c.Offset-(g.offset+g.length), c.End()-g.offset, g.raw+rawBytes(c)
		near := pieces[i].ref.Key == pieces[0].ref.Key && gap >= 0 && gap <= gapBytes
		joins := near && length <= maxStored && raw <= maxRaw
		if i > 0 && !joins {
			break
		}
		g.pieces, g.length, g.raw = pieces[:i+1:i+1], length, raw
	}
	return g
}

// inParallel calls do for 0 to n-1, at most limit at a time, and waits for all of them.
func inParallel(n, limit int, do func(i int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, limit) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	workers.Wait()
}

// fetched is a group on its way; body and err are set when done is closed.
type fetched struct {
	group group
	body  []byte
	err   error
	done  chan struct{}
	cost  int64
}

// pipeline fetches and decodes groups ahead of the reader, in order of delivery.
type pipeline struct {
	reader  *Reader
	ahead   int64 // the part of room that may be used so far; it grows with each delivery
	room    int64 // its share of the reader's memory
	memory  *semaphore.Weighted
	buffers *buffers
	queue   chan *fetched
	parts   chan *part
	decoded *semaphore.Weighted // the memory of parts
	workers *errgroup.Group
	cancel  context.CancelCauseFunc
}

const (
	// firstAheadBytes is a read's initial read-ahead; each delivered byte adds aheadGrowth.
	firstAheadBytes = 1 << 20
	aheadGrowth     = 16
)

// start launches the feeder; close ends everything it started and waits for it. The
// buffers and the read-ahead are those of the read, from one pipeline of it to the next.
func (r *Reader) start(ctx context.Context, lender *buffers, pieces []piece, ahead, room, gapBytes int64) *pipeline {
	ctx, cancel := context.WithCancelCause(ctx)
	ahead = min(max(ahead, firstAheadBytes), room)
	lender.begin()
	p := &pipeline{
		reader: r, cancel: cancel, ahead: ahead,
		room: room, memory: semaphore.NewWeighted(room), buffers: lender,
		queue: make(chan *fetched, r.cfg.Window),
		parts: make(chan *part, partsAhead), decoded: semaphore.NewWeighted(room / 2),
	}
	p.memory.TryAcquire(room - ahead) // released by delivered
	p.workers, ctx = errgroup.WithContext(ctx)
	p.workers.Go(func() error {
		defer close(p.queue)
		return p.feed(ctx, pieces, ahead, gapBytes)
	})
	p.workers.Go(func() error {
		defer close(p.parts)
		p.decodeAll(ctx)
		return nil
	})
	return p
}

// bufferLimit leaves space for the decoded parts, so that they are reused too.
func (p *pipeline) bufferLimit() int64 { return p.room + p.room/2 }

// grown is the read-ahead after f is delivered.
func (p *pipeline) grown(ahead int64, f *fetched) int64 {
	return min(ahead+aheadGrowth*f.group.cost(), p.room)
}

func (p *pipeline) close() {
	p.cancel(errReaderDone)
	_ = p.workers.Wait() // workers report through their fetched; nothing is lost here
}

var errReaderDone = fmt.Errorf("the reader stopped: %w", context.Canceled)

// feed sends one GET after the other into the window.
// ahead is the read-ahead that there will be once all earlier groups are delivered.
func (p *pipeline) feed(ctx context.Context, pieces []piece, ahead, gapBytes int64) error {
	for cfg := &p.reader.cfg; len(pieces) > 0; {
		maxBytes := min(cfg.FetchBytes, max(firstAheadBytes, bufferBytes(ahead+1)/16))
		g := nextGroup(pieces, gapBytes, maxBytes, rawPerByte*maxBytes)
		f := &fetched{group: g, done: make(chan struct{}), cost: min(g.cost(), ahead)}
		pieces, ahead = pieces[len(g.pieces):], p.grown(ahead, f)
		if err := p.memory.Acquire(ctx, f.cost); err != nil {
			return nil //nolint:nilerr // the reader stopped
		}
		select {
		case p.queue <- f:
		case <-ctx.Done():
			return nil
		}
		p.workers.Go(func() error {
			defer close(f.done)
			f.body = p.buffers.lend(f.group.length, p.bufferLimit())
			f.err = p.reader.download(ctx, &f.group, f.body)
			return nil
		})
	}
	return nil
}

// delivered gives a group's memory back: nobody holds a part of its rows any more.
func (p *pipeline) delivered(f *fetched) {
	p.buffers.back(f.body)
	f.body = nil
	before := p.ahead
	p.ahead = p.grown(before, f)
	p.memory.Release(f.cost + p.ahead - before)
}
