package topics

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/segment"
)

// An upload has a small chunk for each partition. So the partitions that lag in one shard advance
// together, whoever consumes them: each has a prefetch, and a sharedDownload fills them all with few
// queries and GETs. As on the disk, anything unusual is left to a partitionRead.

func (p *fetchPart) prefetchKey() prefetchKey { return prefetchKey{p.open, p.offset} }

// readShared reports whether a part has read prefetched rows, or must wait for them.
func (f *fetch) readShared(ctx context.Context, p *fetchPart, v *partitionView) bool {
	for range 3 { // a prefetch can end, or another consumer can take it
		got := f.prefetchOf(ctx, p, v)
		switch {
		case !got.active():
			return false
		case len(got.chunks) == 0:
			f.delayed = true
			return true
		case f.outdated(p, got.mark):
			f.prefetches.discard(got, true)
		case got.chunks[0].needsDecoding() && p.hasLittleSpace():
			p.More = true
			return true
		case f.isLeased(got):
			if f.readPrefetched(p, got) {
				return true
			}
		case f.unchecked:
			f.delayed = true
			return true
		default:
			f.checkPrefetches(ctx, p, got)
		}
	}
	p.More = f.prefetches.view(p.prefetchKey()).active()
	return p.More
}

// prefetchOf returns a part's prefetch. It creates one if that is useful, and then waits briefly for it.
func (f *fetch) prefetchOf(ctx context.Context, p *fetchPart, v *partitionView) prefetchView {
	key := p.prefetchKey()
	got := f.prefetches.view(key)
	if got.active() {
		f.replayOf(ctx, p)
		return got
	}
	if got.alone || len(f.parts) == 1 || !f.wantsDownload(ctx, key, v) {
		return got
	}
	r := f.replayOf(ctx, p)
	if !r.shared {
		return got
	}
	f.joinReplay(r, p)
	patience := readPatience
	if f.hasty {
		patience = hastyPatience
	}
	for deadline := time.Now().Add(patience); ; {
		finished := f.detached.nextFinish()
		if got = f.prefetches.view(key); !got.active() || got.tried || !f.startDownloads(ctx, r) {
			return got
		}
		if time.Until(deadline) <= 0 || ctx.Err() != nil {
			f.hasty = true
			return got
		}
		awaitDone(ctx, finished, time.Until(deadline))
	}
}

// replayOf returns the round's replay in p's log. The first call adds all parts that lag there.
func (f *fetch) replayOf(ctx context.Context, p *fetchPart) *replay {
	if i := slices.IndexFunc(f.replays, func(r *replay) bool { return r.log == p.open.log }); i >= 0 {
		return f.replays[i]
	}
	lagging := slices.DeleteFunc(f.sameLog(p, 0), func(q *fetchPart) bool { return !f.lags(ctx, q) })
	r := &replay{log: p.open.log, shared: len(lagging) > 1 || p.isCatchingUp(), used: time.Now()}
	for _, q := range lagging {
		if r.shared || f.prefetches.view(q.prefetchKey()).active() {
			f.joinReplay(r, q)
		}
	}
	f.replays = append(f.replays, r)
	return r
}

// isCatchingUp reports whether the consumer has just read up to its offset, and left more records.
func (p *fetchPart) isCatchingUp() bool {
	at, known := p.place()
	return known && at.behind && time.Since(at.left) <= catchUpPause
}

func (f *fetch) joinReplay(r *replay, p *fetchPart) {
	at, known := p.place()
	if first := p.open.knownFirst(); !known && first.offset == p.offset {
		at = first
	}
	f.prefetches.join(r, p.prefetchKey(), at)
}

// lags reports whether a part has or needs a prefetch, and could read from it.
func (f *fetch) lags(ctx context.Context, p *fetchPart) bool {
	if p.idle || p.open.closed.Load() || f.blocked(ctx, p) {
		return false
	}
	if got := f.prefetches.view(p.prefetchKey()); got.of != nil {
		return got.active()
	}
	if !p.open.endLoaded() && !p.open.log.Topics().Loaded(p.open.stream) {
		return false
	}
	v, err := p.open.view(ctx)
	return err == nil && f.wantsDownload(ctx, p.prefetchKey(), &v)
}

// wantsDownload reports whether the record at an offset has left the disk, and no open read has it.
func (s *Service) wantsDownload(ctx context.Context, at prefetchKey, v *partitionView) bool {
	disk, err := diskStart(ctx, at.open.log)
	if err != nil || at.offset < max(at.open.knownFirst().offset, 0) || at.offset >= v.end.Next || s.readers.has(at) {
		return false
	}
	b, known := at.open.bookmarkFor(at.offset)
	switch {
	case v.end.Last.Less(disk):
		return true
	case known && (b.behind || !b.pos.Less(disk)):
		return b.pos.Less(disk)
	}
	first, err := at.open.offsetOnDisk(ctx, disk.Seq, v.end.Last.Seq)
	return err == nil && at.offset < first
}

// readPrefetched reports whether the leased chunks had the part's next record.
func (f *fetch) readPrefetched(p *fetchPart, got prefetchView) (found bool) {
	if p.offset+got.cleaned > p.rowOffset() {
		p.left = bookmark{offset: p.offset, cleaned: got.cleaned} // its position is found with the next frame
	}
	rest, stopped := got.chunks, false
	for len(rest) > 0 && !got.leased.Less(rest[0].from) {
		c := rest[0]
		if found && c.needsDecoding() && !p.worthDecoding() {
			break
		}
		here, ended := f.takeChunk(p, &c)
		if found, stopped = found || here, !ended; stopped {
			rest = slices.Clone(rest)
			rest[0] = c
			break
		}
		rest = rest[1:]
	}
	if stopped && !found {
		f.prefetches.discard(got, false)
		return false
	}
	f.prefetches.advance(got, rest, bookmark{offset: p.offset, cleaned: p.rowOffset() - p.offset})
	if found {
		p.leaveBookmark(false) // once the prefetch has ended, the next row may be on the disk
	}
	return found
}

// addTo removes the rows that a part takes, and reports whether the chunk had its next record.
func (c *prefetchedChunk) addTo(p *fetchPart) (found bool) {
	for len(c.frames) > 0 {
		n, before := segment.FrameLen(c.frames), p.Count
		here, ended := p.addFrame(&segment.Frame{Payload: c.frames[segment.FrameHeaderBytes:n]}, c.from)
		if found = found || here; p.Count > before {
			c.from = p.left.pos
		}
		if !ended {
			break
		}
		c.frames = c.frames[n:]
	}
	return found
}
