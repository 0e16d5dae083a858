package coldload

import (
	"bytes"
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// spoolReadBytes is the least that a cursor reads from the spool. A scan holds this much for
// each interleaved stream.
const spoolReadBytes = 2 << 10

// cursor is a piece in a merge.
type cursor struct {
	piece
	at   segment.Seq // it has no row to merge before this one
	held *heldChunk  // nil until it is decoded
}

// seek moves c to its first row at or after seq, and reports whether there is one.
func (m *merge) seek(ctx context.Context, c *cursor, seq segment.Seq) (bool, error) {
	h := c.held
	if seq = max(seq, c.first()); seq > c.last() {
		return false, nil
	}
	if seq <= h.passed { // a repeated page, or a new plan
		h.frameAt, h.frameLen, h.passed = 0, 0, 0
	}
	for h.frameAt < c.chunk.Raw {
		if h.frameLen == 0 {
			if err := m.parseFrame(ctx, c); err != nil {
				return false, err
			}
		}
		if h.last >= seq {
			c.at = max(seq, h.first)
			return c.at <= c.last(), nil
		}
		h.frameAt, h.frameLen, h.passed = h.frameAt+h.frameLen, 0, h.last
	}
	return false, nil
}

// parseFrame finds the length and the rows of the frame that c is at.
func (m *merge) parseFrame(ctx context.Context, c *cursor) error {
	header, err := m.peek(ctx, c, segment.FrameHeaderBytes)
	if err != nil {
		return err
	}
	n := segment.FrameLen(header)
	payload, err := m.payload(ctx, c, n)
	if err != nil {
		return err
	}
	o, err := (&segment.Frame{Payload: payload}).Origin()
	if err != nil {
		return m.corrupt(c, err.Error())
	}
	// Only in a slot is a gap known to have every seq of its range.
	c.held.hole = o.Gap && c.ref.Kind == catalog.RefSlot
	if o.Gap && !c.held.hole { // seek passes it as a frame that ends with the previous one
		o.Last = uint64(c.held.passed)
	}
	c.held.frameLen, c.held.first, c.held.last = n, segment.Seq(o.First), segment.Seq(o.Last)
	return nil
}

// payload returns the payload of the n-byte frame that c is at. Frames were verified when the
// chunk was downloaded; one that comes back from the spool is verified again.
func (m *merge) payload(ctx context.Context, c *cursor, n int64) ([]byte, error) {
	frame, err := m.peek(ctx, c, n)
	if err != nil {
		return nil, err
	}
	if c.held.file != nil {
		if _, _, err := segment.ParseChunkFrame(frame); err != nil {
			return nil, m.spoolError(err.Error())
		}
	}
	return frame[segment.FrameHeaderBytes:], nil
}

// peek returns n bytes from the start of the frame that c is at.
func (m *merge) peek(ctx context.Context, c *cursor, n int64) ([]byte, error) {
	h := c.held
	if off := h.frameAt - h.bufAt; off >= 0 && off+n <= int64(len(h.buf)) {
		return h.buf[off : off+n], nil
	}
	left := c.chunk.Raw - h.frameAt
	if n > left {
		return nil, m.spoolError("a frame extends past its chunk")
	}
	if h.file == nil {
		keep := min(left, max(n, m.reader.share()/int64(len(m.active)+1)))
		err := m.reader.reread(ctx, &c.piece, func(stored []byte) error {
			raw, err := segment.DecodeChunk(&c.chunk, stored)
			if err == nil {
				h.buf, h.bufAt = bytes.Clone(raw[h.frameAt:][:keep]), h.frameAt
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		m.chunks.recharge(h)
		return h.buf[:n], nil
	}
	buf := make([]byte, min(left, max(n, spoolReadBytes)))
	if _, err := h.file.ReadAt(buf, h.fileAt+h.frameAt); err != nil {
		return nil, m.spoolError(err.Error())
	}
	if n <= spoolReadBytes {
		h.buf, h.bufAt = buf, h.frameAt
	}
	return buf[:n], nil
}

// spoolError has no kind: a fault of the local disk says nothing about the stored object.
func (m *merge) spoolError(detail string) error {
	return fmt.Errorf("scan chain %s: read a temporary file: %s; check the disk that holds TMPDIR", m.chain, detail)
}
