package coldload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/storage/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// group is one ranged GET: neighbouring pieces of one object.
type group struct {
	pieces []piece
	offset int64
	length int64
	raw    int64 // of its pieces, decoded
}

// cost is the memory that the group takes until it is delivered: first its stored bytes, then
// the decoded ones. It has both only while it is decoded, which pipeline.decoders bounds.
func (g *group) cost() int64 { return bufferBytes(max(g.length, g.raw)) }

// rawBytes is the space to decode a chunk in. DecodeChunk refuses a length outside this range.
func rawBytes(c *segment.Chunk) int64 { return min(max(c.Raw, 0), segment.ChunkRawMax) }

// coalesce joins pieces that stand near each other in one object into one range.
func coalesce(pieces []piece, gapBytes, fetchBytes int64) []group {
	var out []group
	for len(pieces) > 0 {
		g := nextGroup(pieces, gapBytes, fetchBytes)
		out, pieces = append(out, g), pieces[len(g.pieces):]
	}
	return out
}

// nextGroup joins the leading pieces, at least one, up to maxBytes stored and decoded.
func nextGroup(pieces []piece, gapBytes, maxBytes int64) group {
	g := group{offset: pieces[0].chunk.Offset}
	for i := range pieces {
		c := &pieces[i].chunk
		gap, length, raw := c.Offset-(g.offset+g.length), c.End()-g.offset, g.raw+rawBytes(c)
		if i > 0 && (pieces[i].ref.Key != pieces[0].ref.Key || gap < 0 || gap > gapBytes || max(length, raw) > maxBytes) {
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

// fetched is a group on its way; loaded is set when done is closed.
type fetched struct {
	group group
	loaded
	err  error
	done chan struct{}
	cost int64
}

// loaded are a group's chunks, decoded. lent is the memory that they lie in.
type loaded struct {
	raw  [][]byte
	lent [][]byte
}

// pipeline fetches and decodes groups ahead of the reader, in order of delivery.
type pipeline struct {
	reader   *Reader
	ahead    int64 // the part of room that may be used so far; it grows with each delivery
	decoders chan struct{}
	room     int64 // its share of the reader's memory
	memory   *semaphore.Weighted
	buffers  *buffers
	queue    chan *fetched
	workers  *errgroup.Group
	cancel   context.CancelCauseFunc
}

const (
	// firstAheadBytes is a read's initial read-ahead; each delivered byte adds aheadGrowth.
	firstAheadBytes = 1 << 20
	aheadGrowth     = 16
	// bytesPerDecoder gives a read with the default memory four parallel decoders.
	bytesPerDecoder = 24 << 20
)

// start launches the feeder; close ends everything it started and waits for it. The
// buffers and the read-ahead are those of the read, from one pipeline of it to the next.
func (r *Reader) start(ctx context.Context, lender *buffers, pieces []piece, ahead, room int64) *pipeline {
	ctx, cancel := context.WithCancelCause(ctx)
	ahead = min(max(ahead, firstAheadBytes), room)
	lender.begin()
	p := &pipeline{
		reader: r, cancel: cancel, ahead: ahead, decoders: make(chan struct{}, max(1, room/bytesPerDecoder)),
		room: room, memory: semaphore.NewWeighted(room), buffers: lender,
		queue: make(chan *fetched, r.cfg.Window),
	}
	p.memory.TryAcquire(room - ahead) // released by delivered
	p.workers, ctx = errgroup.WithContext(ctx)
	p.workers.Go(func() error {
		defer close(p.queue)
		return p.feed(ctx, pieces, ahead)
	})
	return p
}

// bufferLimit leaves space for the decoders' second buffers, so that they are reused too.
func (p *pipeline) bufferLimit() int64 { return p.room + p.room/2 }

// grown is the read-ahead after f is delivered.
func (p *pipeline) grown(ahead int64, f *fetched) int64 {
	return min(ahead+aheadGrowth*f.group.cost(), p.room)
}

func (p *pipeline) close() {
	p.cancel(errReaderDone)
	for range p.queue { // the feeder may be waiting for room
		continue
	}
	_ = p.workers.Wait() // workers report through their fetched; nothing is lost here
}

var errReaderDone = fmt.Errorf("the reader stopped: %w", context.Canceled)

// feed sends one GET after the other into the window.
// ahead is the read-ahead that there will be once all earlier groups are delivered.
func (p *pipeline) feed(ctx context.Context, pieces []piece, ahead int64) error {
	for cfg := &p.reader.cfg; len(pieces) > 0; {
		g := nextGroup(pieces, cfg.GapBytes, min(cfg.FetchBytes, max(firstAheadBytes, bufferBytes(ahead+1)/16)))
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
			f.loaded, f.err = p.fetch(ctx, &f.group)
			return nil
		})
	}
	return nil
}

// delivered gives a group's memory back: nobody holds a part of its rows any more.
func (p *pipeline) delivered(f *fetched) {
	p.buffers.back(f.lent...)
	f.loaded = loaded{}
	before := p.ahead
	p.ahead = p.grown(before, f)
	p.memory.Release(f.cost + p.ahead - before)
}

// fetch reads one range and decodes its chunks.
func (p *pipeline) fetch(ctx context.Context, g *group) (l loaded, err error) {
	ref := g.pieces[0].ref
	body := p.buffers.lend(g.length, p.bufferLimit())
	err = objread.Confirm(func() error {
		return p.reader.eachBucket(ctx, ref, func(s *objstore.Store) error {
			if _, err := s.ReadInto(ctx, ref.Key, g.offset, body); err != nil {
				return err
			}
			l, err = p.decode(g, body)
			return err
		})
	})
	return l, err
}

// decode decodes the chunks in body. If none is compressed they stay there; otherwise all go
// to one other buffer and body is returned.
func (p *pipeline) decode(g *group, body []byte) (loaded, error) {
	p.decoders <- struct{}{}
	defer func() { <-p.decoders }()
	l := loaded{raw: make([][]byte, len(g.pieces))}
	compressed := slices.ContainsFunc(g.pieces, func(p piece) bool { return p.chunk.Codec != segment.CodecNone })
	var free []byte
	if compressed {
		free = p.buffers.lend(g.raw, p.bufferLimit())
		l.lent = [][]byte{free}
	}
	for i := range g.pieces {
		c := &g.pieces[i].chunk
		raw, err := segment.DecodeChunkInto(free, c, body[c.Offset-g.offset:][:c.Stored])
		if err != nil {
			p.buffers.back(l.lent...)
			return loaded{}, &badChunk{ref: g.pieces[i].ref, offset: c.Offset, err: err}
		}
		if compressed {
			if c.Codec == segment.CodecNone {
				raw = free[:copy(free, raw)]
			}
			free = free[len(raw):]
		}
		l.raw[i] = raw
	}
	if compressed {
		p.buffers.back(body)
	} else {
		l.lent = [][]byte{body}
	}
	return l, nil
}
