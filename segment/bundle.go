package segment

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"
)

// BundleOptions is what a slot says beyond its segment.
type BundleOptions struct {
	Object  UUID
	Created int64  // Unix nanoseconds
	Writer  string // version of the program
	Sealed  int64  // when the segment was sealed
	ID      ID     // the slot's position; 0 means where the segment was opened
	Fence   bool
	Closed  bool
}

// Small slots can be written hundreds of times per second, so their buffers are reused.
const smallBundle = 1 << 20

type bundleRoom struct{ raw, pack []byte }

var smallRooms = sync.Pool{New: func() any { return new(bundleRoom) }}

// WriteTo writes the slot's object, chunk by chunk: it holds one raw chunk, its
// compressed form and at most 8 MiB of the segment. The same bundle may be
// written again.
func (b *Bundle) WriteTo(w io.Writer, opt BundleOptions) (*Footer, error) {
	if (opt.Fence || opt.Closed) && !b.FenceOnly() {
		return nil, errFence
	}
	slot := b.Identity()
	slot.Fence, slot.Closed, slot.Sealed = opt.Fence, opt.Closed, opt.Sealed
	if opt.ID != 0 {
		slot.ID = opt.ID
	}
	f := &Footer{Kind: ObjSlot, Object: opt.Object, Created: opt.Created, Writer: opt.Writer, Slot: &slot}
	src, err := b.source()
	if err != nil {
		return nil, err
	}
	c := bundleChunk{b: b, src: src, o: NewObjectWriter(w, f)}
	if b.slot.Length <= smallBundle {
		room := smallRooms.Get().(*bundleRoom)
		c.raw, c.o.pack = room.raw[:0], room.pack
		defer func() {
			room.raw, room.pack, c.o.pack = c.raw, c.o.pack, nil
			smallRooms.Put(room)
		}()
	}
	// The file header leads the first reserved chunk.
	c.raw = AppendHeader(c.raw, slot.UUID)
	for i := 0; i < len(b.order); {
		n, err := c.fill(b.order[i:])
		if err != nil {
			return nil, err
		}
		if n, err = c.flush(b.order[i:][:n]); err != nil {
			return nil, err
		}
		i += n
	}
	return c.o.Finish()
}

// source returns the segment to gather chunks from. A small one with many streams is read
// whole, since it would otherwise take a system call per frame.
func (b *Bundle) source() (io.ReaderAt, error) {
	const maxBytes, minStreams = 8 << 20, 256
	if b.slot.Length > maxBytes || b.Streams() < minStreams {
		return b.src, nil
	}
	whole := make([]byte, b.slot.Length)
	return bytes.NewReader(whole), readFull(b.src, whole, 0)
}

// bundleChunk gathers one chunk of a bundle.
type bundleChunk struct {
	b        *Bundle
	src      io.ReaderAt
	o        *ObjectWriter
	raw      []byte
	stream   uint32
	ordinals Ordinals
	tally    tallier
	growth   int64 // of its packed frames
}

// fill takes frames of one stream off the front of order, up to the chunk's
// target, and says how many. Frames that lie side by side are read at once.
func (c *bundleChunk) fill(order []uint32) (n int, err error) {
	c.stream = c.b.places[order[0]].stream
	name := c.b.streams[c.stream]
	n, err = c.fillTo(order, 0, c.o.RawTarget(name))
	if err != nil || n == len(order) || c.b.places[order[n]].stream != c.stream || c.o.continues(name) || c.growth > 0 {
		return n, err
	}
	// A stream's first chunk is full at a compression ratio of 1. Measure the real one.
	c.o.pack = compress(c.o.pack, c.raw)
	return c.fillTo(order, n, rawTarget(float64(len(c.raw))/float64(len(c.o.pack))))
}

// fillTo continues fill at order[n], up to target raw bytes.
func (c *bundleChunk) fillTo(order []uint32, n int, target int64) (int, error) {
	// A scan needs one chunk of each stream to start. Chunks of a few busy streams are copied
	// into settled objects unchanged, so they are made smaller here; settle cuts the others.
	const busyStreams = 12 // 5 MiB, the least that is copied, of a 64 MiB segment
	if streams := int64(c.b.Streams()); streams > 3 && streams <= busyStreams {
		target = target * 3 / streams
	}
	if c.endsWithin(order[n:], target*3/2) {
		target = target * 3 / 2 // a short last chunk would compress badly
	}
	for n < len(order) {
		k, bytes := c.run(order[n:], target, n == 0)
		if k == 0 {
			break
		}
		if err := c.read(order[n:n+k], bytes); err != nil {
			return 0, err
		}
		n += k
	}
	return n, nil
}

// endsWithin reports whether all remaining frames of the stream fit in a chunk of limit bytes.
func (c *bundleChunk) endsWithin(order []uint32, limit int64) bool {
	size := int64(len(c.raw))
	for i := 0; i < len(order) && c.b.places[order[i]].stream == c.stream && size <= limit; i++ {
		size += int64(c.b.places[order[i]].bytes)
	}
	return size <= limit
}

// run counts how many frames at the front of order lie side by side and fit
// what is left of the chunk. The first frame of a chunk always fits.
func (c *bundleChunk) run(order []uint32, target int64, first bool) (n int, bytes int64) {
	next, grown := c.b.places[order[0]].off, c.growth
	for _, ord := range order {
		p := c.b.places[ord]
		grown += c.b.growth[ord]
		fits := int64(len(c.raw))+bytes+int64(p.bytes) <= target && grown <= maxGrowth || first && n == 0
		if p.stream != c.stream || p.off != next || !fits {
			break
		}
		n, bytes, next = n+1, bytes+int64(p.bytes), p.off+p.bytes
	}
	return n, bytes
}

// read appends the frames of a run and verifies each again: what is published
// is what was checked, also if the disk says something else the second time.
func (c *bundleChunk) read(run []uint32, bytes int64) error {
	at, off := len(c.raw), int64(c.b.places[run[0]].off)
	c.raw = slices.Grow(c.raw, int(bytes))[:at+int(bytes)]
	if err := readFull(c.src, c.raw[at:], off); err != nil {
		return err
	}
	for _, ord := range run {
		f, n, err := ParseFrame(c.raw[at:], c.b.slot.UUID, off)
		if err != nil {
			return chunkFault(err)
		}
		if f.Kind.HasSeqs() != (c.stream != 0) {
			return corrupt(off, "the %s frame here has changed since it was planned", f.Kind)
		}
		if f.Kind.HasSeqs() {
			if err := c.tally.add(f.Payload); err != nil {
				return placed(err, c.b.slot.UUID, c.b.slot.ID, off)
			}
		}
		c.ordinals, c.growth = c.ordinals.Add(ord), c.growth+c.b.growth[ord]
		at, off = at+n, off+int64(n)
	}
	return nil
}

// flush writes the chunk gathered from order and makes room for the next. If it compressed
// much worse than expected, only its first frames are written. flush returns how many were.
func (c *bundleChunk) flush(order []uint32) (int, error) {
	s := &c.b.slot
	meta := Chunk{Stream: c.b.streams[c.stream], Epoch: s.Chain.Epoch, Shard: s.Chain.Shard, Ordinals: c.ordinals}
	meta.SetTally(c.tally.Tally)
	stored, err := c.o.encode(&meta, c.raw)
	c.raw, c.ordinals, c.tally, c.growth = c.raw[:0], nil, tallier{}, 0
	if err == nil && meta.Stored > ChunkReadTarget*7/4 && len(order) > 1 && c.stream != 0 {
		n, err := c.fillTo(order[:len(order)-1], 0, rawTarget(c.o.ratio))
		if err != nil {
			return 0, err
		}
		return c.flush(order[:n])
	}
	if err == nil {
		err = c.o.add(meta, stored)
	}
	if err != nil {
		return 0, fmt.Errorf("bundle segment %d: %w", uint64(s.ID), err)
	}
	return len(order), nil
}
