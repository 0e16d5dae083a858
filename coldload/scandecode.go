package coldload

import (
	"context"
	"slices"
	"sync"

	"github.com/strandline/strandline/segment"
)

// decoding is the chunks that one goroutine decodes and verifies for a merge, by first row.
type decoding struct {
	cursors  []*cursor
	rawBytes int64
	err      error // of the first cursor without a held chunk; read it after done
	done     sync.WaitGroup
}

// firstIn returns the first row of its chunks in one object. They fail together, as those of a GET do.
func (d *decoding) firstIn(key string) segment.Seq {
	i := slices.IndexFunc(d.cursors, func(c *cursor) bool { return c.ref.Key == key })
	return d.cursors[i].first()
}

// firstDownloading returns the first seq that may be in a chunk that has not arrived.
func (m *merge) firstDownloading() segment.Seq {
	if len(m.waves) == 0 {
		return m.failedAt
	}
	return min(m.failedAt, m.waves[0].first)
}

// decodeAhead starts to decode the next chunks. It does not overtake the downloads, so that
// m.decodings stays in order.
func (m *merge) decodeAhead(ctx context.Context) {
	const minDecodings = 2 // even of large chunks
	end, aheadBytes := m.firstDownloading(), m.reader.share()/6
	if m.st.byChunk {
		aheadBytes = min(aheadBytes, partsAhead*partBytes)
	}
	for m.downloaded.lowest() < end {
		farEnough := len(m.decodings) >= minDecodings && m.decodingBytes >= aheadBytes
		if farEnough {
			return
		}
		d := &decoding{}
		for more := true; more; {
			c := m.downloaded.pop()
			d.cursors, d.rawBytes = append(d.cursors, c), d.rawBytes+chunkOverhead+c.chunk.Raw
			next := m.downloaded.lowest()
			mayShareChunk := next == c.at
			nextFits := next < end && d.rawBytes < min(partBytes, aheadBytes/minDecodings)
			more = mayShareChunk || nextFits
		}
		m.decodings, m.decodingBytes = append(m.decodings, d), m.decodingBytes+d.rawBytes
		d.done.Go(func() {
			for i := 0; i < len(d.cursors) && d.err == nil; i++ {
				d.cursors[i].held, d.err = m.decode(ctx, &d.cursors[i].piece)
			}
		})
	}
}

// decode replaces a chunk's stored bytes with its verified frames.
func (m *merge) decode(ctx context.Context, p *piece) (*heldChunk, error) {
	stored := m.chunks.takeStored(p)
	if h := m.chunks.get(p); h != nil { // from an earlier page or plan
		return h, nil
	}
	hold := func(stored []byte) error {
		raw, err := m.chunks.spares.decode(&p.chunk, stored)
		if err == nil {
			err = p.verify(raw)
		}
		if err != nil {
			return err
		}
		if p.chunk.Codec != segment.CodecNone {
			m.chunks.spares.put(stored)
		}
		m.chunks.put(p.id(), raw, m.reader.share())
		return nil
	}
	if hold(stored) != nil {
		if err := m.reader.reread(ctx, p, hold); err != nil {
			return nil, err
		}
	}
	if h := m.chunks.get(p); h != nil {
		return h, nil
	}
	return nil, errRefsChanged // another ref shares the chunk, and has released it
}

// activate waits for the oldest decoding and adds its cursors to the merge.
func (m *merge) activate(ctx context.Context) error {
	d := m.decodings[0]
	d.done.Wait()
	m.decodings, m.decodingBytes = slices.Delete(m.decodings, 0, 1), m.decodingBytes-d.rawBytes
	for _, c := range d.cursors {
		if c.held == nil {
			m.fail(d.firstIn(c.ref.Key), d.err)
			return nil
		}
		more, err := m.seek(ctx, c, m.next)
		if err != nil {
			return err
		}
		if more {
			m.active.push(c)
		}
	}
	return nil
}
