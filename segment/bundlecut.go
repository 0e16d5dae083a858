package segment

const (
	// sectionBytes of small streams are read together, so that neighbouring frames share a system call.
	sectionBytes = 4 << 20
	// busyStreams each have 5 MiB of a 64 MiB segment, which is the least that the store copies.
	busyStreams = 12
	// interleavedBytes is the stored size of one chunk of every interleaved stream together, as in package settle.
	interleavedBytes = ChunkReadTarget * 5 / 2
	// minDividedBytes is the least raw size that such chunks are cut to here, because each is a ref in the catalog.
	minDividedBytes = 192 << 10
)

// section is consecutive chunks of a slot, each as the ordinals of its frames.
type section struct {
	chunks [][]uint32
	bytes  int64
}

// bundleCutter divides a bundle's frames into chunks of about ChunkReadTarget stored bytes.
type bundleCutter struct {
	b    *Bundle
	rest []uint32 // the end of Bundle.order that is not cut yet

	// The latest compression ratio, and the stream that had it. The ratio is 0 until one is known.
	ratio  float64
	stream uint32
}

// next cuts a section. It may overwrite e's buffers.
func (c *bundleCutter) next(e *sectionEncoder) (section, error) {
	var s section
	for len(c.rest) > 0 {
		n, err := c.nextChunk(e)
		if err != nil {
			return section{}, err
		}
		bytes := c.b.bytesOf(c.rest[:n])
		if s.bytes > 0 && s.bytes+bytes > sectionBytes {
			break
		}
		continues := c.b.continuesAt(c.rest, n)
		s.chunks, s.bytes, c.rest = c.appendDivided(s.chunks, c.rest[:n]), s.bytes+bytes, c.rest[n:]
		if continues {
			break // later chunks of the stream are cut by this one's ratio
		}
	}
	return s, nil
}

// appendDivided appends a chunk in the parts that compaction would cut it into, which saves
// compressing its rows a second time.
func (c *bundleCutter) appendDivided(chunks [][]uint32, frames []uint32) [][]uint32 {
	for parts := c.partsOf(frames); parts > 1; parts-- {
		n := c.b.fitting(frames, c.b.bytesOf(frames)/parts)
		if n == len(frames) {
			break
		}
		chunks, frames = append(chunks, frames[:n]), frames[n:]
	}
	return append(chunks, frames)
}

// partsOf returns how many parts appendDivided makes.
func (c *bundleCutter) partsOf(frames []uint32) int64 {
	b := c.b
	first, last := b.places[frames[0]], b.places[frames[len(frames)-1]]
	if b.Streams() <= busyStreams || first.stream == 0 {
		return 1
	}
	bytes := b.bytesOf(frames)
	density := float64(bytes) / float64(last.off+last.bytes-first.off)
	partBytes := int64(interleavedBytes * density * c.ratio)
	if partBytes < minDividedBytes || b.grows(frames) {
		return 1
	}
	return (bytes + partBytes/2) / partBytes
}

// nextChunk returns the number of frames in the next chunk.
func (c *bundleCutter) nextChunk(e *sectionEncoder) (int, error) {
	b, stream := c.b, c.b.places[c.rest[0]].stream
	if c.ratio > 0 && c.stream == stream {
		return b.framesWithin(c.rest, rawTarget(c.ratio)), nil
	}
	n := b.framesWithin(c.rest, ChunkReadTarget)
	if !b.continuesAt(c.rest, n) || b.grows(c.rest[:n]) {
		return n, nil
	}
	// Measuring every stream would compress much of the segment twice. If a stream compresses
	// much worse than the one before it, the encoder divides its chunk.
	if all := b.framesWithin(c.rest, min(rawTarget(c.ratio), sectionBytes)); !b.continuesAt(c.rest, all) {
		return all, nil
	}
	ratio, err := e.measure(b, c.rest[:n])
	c.ratio, c.stream = ratio, stream
	return max(n, b.framesWithin(c.rest, rawTarget(ratio))), err
}

// observe records how well a chunk compressed, if more of its stream is still to be cut.
func (c *bundleCutter) observe(chunk *encodedChunk) {
	if len(c.rest) == 0 {
		return
	}
	if stream := c.b.places[c.rest[0]].stream; c.b.streams[stream] == chunk.meta.Stream {
		c.ratio, c.stream = chunk.ratio, stream
	}
}

// framesWithin returns how many frames at the front of order make a chunk of about target raw bytes.
func (b *Bundle) framesWithin(order []uint32, target int64) int {
	// A scan needs one chunk of each stream to start. Chunks of a few busy streams are copied
	// into settled objects unchanged, so they are made smaller here. For the others, see appendDivided.
	if streams := int64(b.Streams()); streams > 3 && streams <= busyStreams {
		target = target * 3 / streams
	}
	if n := b.fitting(order, target*3/2); !b.continuesAt(order, n) {
		return n // a short last chunk would compress badly
	}
	return b.fitting(order, target)
}

// fitting counts the frames of the first stream in order that fit limit bytes. The first always fits.
func (b *Bundle) fitting(order []uint32, limit int64) int {
	bytes, grown := b.bytesOf(order[:1]), b.growth[order[0]]
	n := 1
	for ; b.continuesAt(order, n); n++ {
		bytes, grown = bytes+int64(b.places[order[n]].bytes), grown+b.growth[order[n]]
		if bytes > limit || grown > maxGrowth {
			break
		}
	}
	return n
}

// continuesAt reports whether order[n] exists and belongs to the stream of order[0].
func (b *Bundle) continuesAt(order []uint32, n int) bool {
	return n < len(order) && b.places[order[n]].stream == b.places[order[0]].stream
}

// grows reports whether any of the frames is packed and takes more bytes when it is read.
func (b *Bundle) grows(frames []uint32) bool {
	for _, ordinal := range frames {
		if b.growth[ordinal] > 0 {
			return true
		}
	}
	return false
}

// bytesOf returns the raw size of a chunk of these frames.
func (b *Bundle) bytesOf(frames []uint32) int64 {
	n := int64(headerBefore(frames))
	for _, ordinal := range frames {
		n += int64(b.places[ordinal].bytes)
	}
	return n
}

// headerBefore returns the bytes before a chunk's frames. The file header leads the first chunk.
func headerBefore(frames []uint32) int {
	if frames[0] == 0 {
		return HeaderBytes
	}
	return 0
}
