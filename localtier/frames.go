package localtier

import (
	"iter"
	"math"
	"sort"

	"github.com/strandline/strandline/segment"
)

// frameAt is the place of one frame, 16 bytes. Nothing is kept of its rows: seqs have
// no holes, so they end where the next frame's begin.
type frameAt struct {
	off    uint32 // in the segment file, whose offsets fit 32 bits
	first  uint32 // the low bits of its first seq less the segment's base; see frames.leaps
	stream uint32 // number of its stream in this segment
	prev   uint32 // the frame before it of that stream, counted from 1; 0: none
}

const (
	// blockFrames entries are made room for at once: appending never copies what is
	// there, however large a segment grows, and wastes 16 KiB a segment at most.
	blockFrames = 1024
	// firstFrames is the first block's first length: most segments of an idle shard
	// hold a few frames.
	firstFrames = 16
	// chainStep is how many frames of a stream lie between two that can be found
	// without following the chain.
	chainStep = 64
)

// frames holds entries in seq order. Entries never change once they are there, so a
// copy of it stays right while frames are added behind it.
type frames struct {
	blocks [][]frameAt // each of its full length; the first one grows
	n      int
	leaps  []leap // in order; only gap frames can take a segment past 2^32 seqs
}

// leap has the bits that frameAt.first lacks, for the frames from one on.
type leap struct {
	from int
	high segment.Seq
}

// firstOf is the first seq of frame i less the segment's base.
func (f *frames) firstOf(i int) segment.Seq { return f.highBits(i) + segment.Seq(f.at(i).first) }

func (f *frames) highBits(i int) segment.Seq {
	if len(f.leaps) == 0 || i < f.leaps[0].from {
		return 0
	}
	after := sort.Search(len(f.leaps), func(k int) bool { return f.leaps[k].from > i })
	return f.leaps[after-1].high
}

func (f *frames) at(i int) frameAt { return f.blocks[i/blockFrames][i%blockFrames] }

func (f *frames) add(e frameAt) {
	switch last := len(f.blocks) - 1; {
	case f.n == 0:
		f.blocks = [][]frameAt{make([]frameAt, firstFrames)}
	case f.n == len(f.blocks[0]) && f.n < blockFrames:
		// In a new outer slice: copies of f read the old one.
		bigger := make([]frameAt, min(4*f.n, blockFrames))
		copy(bigger, f.blocks[0])
		f.blocks = [][]frameAt{bigger}
	case f.n == last*blockFrames+len(f.blocks[last]):
		f.blocks = append(f.blocks, make([]frameAt, blockFrames))
	}
	f.blocks[f.n/blockFrames][f.n%blockFrames] = e
	f.n++
}

// chain leads through the frames of one stream, from the newest back. every makes it
// a list of short chains: the ends of each chainStep frames, the last few left out.
type chain struct {
	chainEnd
	every []uint32
}

type chainEnd struct {
	last uint32 // number of its newest frame
	n    uint32
}

// frameTable is the index of one segment: its frames, and each of its streams once.
type frameTable struct {
	frames
	streams streamNumbers
	chains  []chainEnd          // by number
	every   map[uint32][]uint32 // chain.every by number, for the streams that have one
}

func newFrameTable() *frameTable { return &frameTable{every: map[uint32][]uint32{}} }

// addStream numbers a stream that is not in the table yet.
func (t *frameTable) addStream(stream string) uint32 {
	t.chains = append(t.chains, chainEnd{})
	return t.streams.add(stream)
}

// chainOf returns the zero chain for a stream that is not in the table.
func (t *frameTable) chainOf(stream string) chain {
	number, known := t.streams.number(stream)
	if !known {
		return chain{}
	}
	return chain{t.chains[number], t.every[number]}
}

// addFrame appends a frame of the stream with that number.
func (t *frameTable) addFrame(number uint32, first segment.Seq, off uint32) {
	if high := first &^ math.MaxUint32; high != t.highBits(t.n) {
		t.leaps = append(t.leaps, leap{from: t.n, high: high})
	}
	c := &t.chains[number]
	e := frameAt{off: off, first: uint32(first & math.MaxUint32), stream: number}
	if c.n > 0 {
		e.prev = c.last + 1
	}
	c.last = uint32(t.n) //nolint:gosec // a segment of 2 GiB has fewer frames
	if c.n++; c.n%chainStep == 0 {
		t.every[number] = append(t.every[number], c.last)
	}
	t.frames.add(e)
}

// view is what a reader sees of one segment's index, at one moment.
type view struct {
	id         segment.ID
	base, next segment.Seq // rows from base to before next
	frames     frames
	names      streamNames
	chain      chain // of the stream that was asked for; n is 0 if it is not here
}

// first is the first seq of frame i.
func (v *view) first(i int) segment.Seq { return v.base + v.frames.firstOf(i) }

// end is the seq after the last of frame i.
func (v *view) end(i int) segment.Seq {
	if i+1 < v.frames.n {
		return v.first(i + 1)
	}
	return v.next
}

// maxBytes bounds the length of frame i by the next frame's offset. It is 0 for the last one.
func (v *view) maxBytes(i int) int64 {
	if i+1 < v.frames.n {
		return int64(v.frames.at(i+1).off - v.frames.at(i).off)
	}
	return 0
}

func (v *view) stream(i int) string { return v.names.name(v.frames.at(i).stream) }

// all are the frames with rows of [from, to], in order.
func (v *view) all(from, to segment.Seq) iter.Seq[int] {
	return func(yield func(int) bool) {
		i := sort.Search(v.frames.n, func(i int) bool { return v.end(i) > from })
		for ; i < v.frames.n && v.first(i) <= to; i++ {
			if !yield(i) {
				return
			}
		}
	}
}

// ofStream are the stream's frames with rows of [from, to], in order: found in
// O(log n), then link by link, chainStep of them at a time turned round.
func (v *view) ofStream(from, to segment.Seq) iter.Seq[int] {
	return func(yield func(int) bool) {
		steps := (int(v.chain.n) + chainStep - 1) / chainStep
		step := sort.Search(steps, func(s int) bool { return v.end(v.chain.stepEnd(s)) > from })
		var links [chainStep]int
		for ; step < steps; step++ {
			for _, i := range v.links(step, &links) {
				if v.first(i) > to {
					return
				}
				if v.end(i) > from && !yield(i) {
					return
				}
			}
		}
	}
}

// stepEnd is the last frame of a step.
func (c *chain) stepEnd(step int) int {
	if step < len(c.every) {
		return int(c.every[step])
	}
	return int(c.last)
}

// links are the frames of one step, in order.
func (v *view) links(step int, buf *[chainStep]int) []int {
	n := min(chainStep, int(v.chain.n)-step*chainStep)
	i := v.chain.stepEnd(step)
	for k := n - 1; k >= 0; k-- {
		buf[k] = i
		i = int(v.frames.at(i).prev) - 1
	}
	return buf[:n]
}
