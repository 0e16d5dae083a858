package segment

import "slices"

// maxReadGap is about how many bytes can be copied in the time of one system call.
const maxReadGap = 8 << 10

// frameMove holds a frame's ordinal and its offset in a section. Moves sort in file order.
type frameMove uint64

func (m frameMove) ordinal() uint32 { return uint32(m >> 32) }
func (m frameMove) to() uint32      { return uint32(m) }

// sectionReader gathers frames from a segment. It reuses its buffers.
type sectionReader struct {
	raw, window []byte
	moves       []frameMove
}

// read returns the raw bytes of the section's chunks, unverified. They are valid until the next call.
func (r *sectionReader) read(b *Bundle, s section) ([]byte, error) {
	r.raw, r.moves = slices.Grow(r.raw[:0], int(s.bytes)), r.moves[:0]
	if headerBefore(s.chunks[0]) > 0 {
		r.raw = AppendHeader(r.raw, b.slot.UUID)
	}
	to := uint32(len(r.raw))
	for _, frames := range s.chunks {
		for _, ordinal := range frames {
			r.moves = append(r.moves, frameMove(ordinal)<<32|frameMove(to))
			to += b.places[ordinal].bytes
		}
	}
	r.raw = r.raw[:to]
	slices.Sort(r.moves)
	for moves := r.moves; len(moves) > 0; {
		n, err := r.readNeighbours(b, moves)
		if err != nil {
			return nil, err
		}
		moves = moves[n:]
	}
	return r.raw, nil
}

// readNeighbours does as many of the first moves as one read allows, and returns their number.
func (r *sectionReader) readNeighbours(b *Bundle, moves []frameMove) (int, error) {
	first := b.places[moves[0].ordinal()]
	n, length := 1, first.bytes
	direct := true // the frames are adjacent both in the file and in the section
	for ; n < len(moves); n++ {
		p := b.places[moves[n].ordinal()]
		gap := p.off - first.off - length
		adjacent := direct && gap == 0 && moves[n].to() == moves[0].to()+length
		worthCopying := gap+p.bytes <= maxReadGap && length+gap+p.bytes <= scanWindow
		if !adjacent && !worthCopying {
			break
		}
		direct, length = adjacent, length+gap+p.bytes
	}
	if direct {
		return n, readFull(b.src, r.raw[moves[0].to():][:length], int64(first.off))
	}
	r.window = slices.Grow(r.window[:0], int(length))[:length]
	if err := readFull(b.src, r.window, int64(first.off)); err != nil {
		return 0, err
	}
	for _, m := range moves[:n] {
		p := b.places[m.ordinal()]
		copy(r.raw[m.to():], r.window[p.off-first.off:][:p.bytes])
	}
	return n, nil
}
