package topics

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/segment"
)

// An upload has a small chunk for each partition. So the partitions of a fetch that lag in one shard
// advance together: a sharedDownload reads their next chunks with few GETs, and the next one starts
// when all those rows have been fetched. As on the disk, anything unusual is left to a partitionRead.

const (
	// maxPrefetched bounds the rows of all downloads. One download gets at most an eighth.
	maxPrefetched = 64 << 20
	// prefetchBytes is the memory of a prefetch without its rows.
	prefetchBytes = 192
)

// prefetchKey is the offset of a consumer.
type prefetchKey struct {
	open   *partition
	offset int64
}

// prefetch is what a download has for one partition. Its slices never change.
type prefetch struct {
	pending bool // the download is running
	alone   bool // a partitionRead must read this offset

	chunks  []prefetchedChunk
	lease   broker.ReadLease // under which the rows were live
	pos     segment.Pos      // where the offset is expected, or zero
	cleaned int64            // as in a bookmark, before pos or the first frame
	refs    int              // how many to plan next time
	stored  time.Time
	mark    forgetMark

	prepared *preparedBatch // in place of a download
}

type prefetchedChunk struct {
	from   segment.Pos // no row before it is wanted
	frames []byte
	bytes  int64
	object string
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

func (p *prefetch) bytes() int64 {
	n := int64(prefetchBytes)
	if p.prepared != nil {
		n += preparedBytes
	}
	for _, c := range p.chunks {
		n += c.bytes
	}
	return n
}

// prefetches are those of a process.
type prefetches struct {
	mu    sync.Mutex
	byKey map[prefetchKey]prefetch
	bytes int64 // including what running downloads have reserved
}

func (ps *prefetches) get(key prefetchKey) prefetch {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.byKey[key]
}

// put replaces a prefetch, or removes it if p is nil.
func (ps *prefetches) put(key prefetchKey, p *prefetch) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.replace(key, p)
}

func (ps *prefetches) replace(key prefetchKey, p *prefetch) {
	if old, ok := ps.byKey[key]; ok {
		ps.bytes -= old.bytes()
		delete(ps.byKey, key)
	}
	if p != nil {
		p.stored = time.Now()
		ps.byKey[key], ps.bytes = *p, ps.bytes+p.bytes()
	}
}

// expire drops what no consumer has come back for.
func (ps *prefetches) expire() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for key, p := range ps.byKey {
		if time.Since(p.stored) > openReadIdle {
			ps.bytes -= p.bytes()
			delete(ps.byKey, key)
		}
	}
}

// reserve returns the size of a new download, or 0 if there is too little memory for one.
func (ps *prefetches) reserve(limit int64) int64 {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	n := min(limit/8, (limit-ps.bytes)/4)
	if n < limit/256 {
		return 0
	}
	ps.bytes += n
	return n
}

func (ps *prefetches) release(n int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.bytes -= n
}

func (s *Service) prefetchLimit() int64 {
	return min(s.broker.Options().Reads.WithDefaults().TotalBytes/2, maxPrefetched)
}

func (p *fetchPart) prefetchKey() prefetchKey { return prefetchKey{p.open, p.offset} }

// sharing is what a round has decided for the parts in one log that have no prefetched rows.
type sharing int

const (
	shareUndecided sharing = iota
	shareNothing           // they read by themselves
	shareLater             // they wait for the next download
)

// readShared reports whether a part has read prefetched rows, or must wait for them.
func (f *fetch) readShared(ctx context.Context, p *fetchPart, v *partitionView) bool {
	log, got := p.open.log, f.prefetches.get(p.prefetchKey())
	if len(got.chunks) == 0 {
		if len(f.parts) == 1 || got.alone || f.sharing[log] == shareNothing || !f.wantsDownload(ctx, p.prefetchKey(), v) {
			return false
		}
		if !got.pending && f.sharing[log] == shareUndecided {
			f.decide(log, f.download(ctx, p))
			got = f.prefetches.get(p.prefetchKey())
		}
	}
	switch {
	case len(got.chunks) > 0:
		f.decide(log, shareLater)
		return f.readPrefetched(ctx, p, v, got)
	case got.pending:
		f.delayed = true
	case got.alone || f.sharing[log] == shareNothing:
		return false
	default:
		p.More = true
	}
	return true
}

func (f *fetch) decide(log broker.Log, s sharing) {
	if f.sharing == nil {
		f.sharing = map[broker.Log]sharing{}
	}
	f.sharing[log] = s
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
	var first int64
	err = at.open.log.Topics().ReadFrames(ctx, v.stream, disk.Seq, v.end.Last.Seq, func(f *segment.Frame) bool {
		first = firstOffset(f, disk.Seq)
		return false
	})
	return err == nil && at.offset < first
}

// download starts one for the parts in p's log, if that is due and useful, and waits briefly for it.
func (f *fetch) download(ctx context.Context, p *fetchPart) sharing {
	d := &sharedDownload{Service: f.Service}
	for _, q := range f.sameLog(p, 0) {
		got := f.prefetches.get(q.prefetchKey())
		if len(got.chunks) > 0 && q.index > p.index && !f.blocked(ctx, q) {
			return shareLater
		}
		if len(got.chunks) > 0 || got.pending || got.alone || q.atEnd(ctx) || f.blocked(ctx, q) {
			continue
		}
		if at, known := q.place(); known {
			got.pos, got.cleaned = at.pos, at.cleaned
		}
		got.prepared = nil // its rows have left the disk
		d.streams = append(d.streams, &sharedStream{key: q.prefetchKey(), prefetch: got})
	}
	if len(d.streams) < 2 {
		return shareNothing
	}
	if d.bytes = f.prefetches.reserve(f.prefetchLimit()); d.bytes == 0 {
		return shareNothing
	}
	for _, s := range d.streams {
		f.prefetches.put(s.key, &prefetch{pending: true})
	}
	done, patience := make(chan struct{}), readPatience
	go d.run(wakeup.Of(ctx).Start(context.WithoutCancel(ctx), "download "+p.open.stream), done)
	if f.hasty {
		patience = hastyPatience
	}
	awaitDone(ctx, done, patience)
	f.hasty = f.hasty || !wakeup.Closed(done)
	return shareLater
}

func (f *fetch) readPrefetched(ctx context.Context, p *fetchPart, v *partitionView, got prefetch) (found bool) {
	key, live := p.prefetchKey(), f.broker.LeaseValid(got.lease)
	if f.outdated(p, got.mark) {
		live = false
	} else if !live && !f.unchecked {
		checking, cancel := context.WithTimeout(ctx, readPatience)
		defer cancel()
		var err error
		got.lease = f.broker.NewReadLease()
		live, err = f.isCurrent(checking, v, p.open, got.chunks)
		f.unchecked = err != nil
	}
	if p.offset+got.cleaned > p.rowOffset() {
		p.left = bookmark{offset: p.offset, cleaned: got.cleaned} // its position is found with the next frame
	}
	for got.chunks = slices.Clone(got.chunks); live && len(got.chunks) > 0; got.chunks = got.chunks[1:] {
		c := &got.chunks[0]
		if found = c.addTo(p) || found; len(c.frames) > 0 {
			break
		}
		c.frames = nil
	}
	if !found {
		f.prefetches.put(key, &prefetch{alone: true})
		return false
	}
	f.prefetches.put(key, nil)
	if p.leaveBookmark(); p.More {
		got.pos, got.cleaned = segment.Pos{}, p.rowOffset()-p.offset
		f.prefetches.put(p.prefetchKey(), &got)
	}
	return true
}
