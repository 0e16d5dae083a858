package topics

import (
	"context"
	"sync"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// Records on the leader's disk need no plan from the catalog. Their stored offsets show that none is
// missing, and a broker.ReadLease that none is deleted. Anything unusual, such as a gap, a deleted
// row or an error, is left to a partitionRead.

// liveRows means that no row from a seq on had been deleted when a lease began.
type liveRows struct {
	from  segment.Seq
	lease broker.ReadLease
}

// recentRows has recent ends of each log, the oldest first. The rows after them are too young for
// an acknowledged delete.
type recentRows struct {
	mu    sync.Mutex
	byLog map[broker.Log][]liveRows
}

// noteLogEnds makes no query.
func (s *Service) noteLogEnds(ctx context.Context) {
	e, r, next := s.broker.As(broker.Caller{}), &s.recent, map[broker.Log][]liveRows{}
	for shard := range segment.Shard(e.Shards()) {
		log, lease := s.broker.LogOf(segment.Chain{Epoch: e.Epoch(), Shard: shard}), s.broker.NewReadLease()
		if !log.Exists() {
			continue
		}
		if _, end, err := log.Span(ctx); err == nil {
			next[log] = append(s.recentEnds(log), liveRows{max(end, 1), lease})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byLog = next
}

// recentEnds returns those whose lease is valid.
func (s *Service) recentEnds(log broker.Log) []liveRows {
	s.recent.mu.Lock()
	ends := s.recent.byLog[log]
	s.recent.mu.Unlock()
	for len(ends) > 0 && !s.broker.LeaseValid(ends[0].lease) {
		ends = ends[1:]
	}
	return ends
}

// diskStart returns the first position on the leader's disk.
func diskStart(ctx context.Context, log broker.Log) (segment.Pos, error) {
	first, _, err := log.Span(ctx)
	return segment.Pos{Epoch: log.Chain().Epoch, Seq: max(first, 1)}, err
}

// readLocal reports whether it found the part's next record on the disk. last ends the visible rows.
func (f *fetch) readLocal(ctx context.Context, p *fetchPart, last segment.Pos) bool {
	at, known := p.place()
	disk, err := diskStart(ctx, p.open.log)
	if err != nil || last.Less(disk) {
		return false
	}
	// A bookmark can be long before the partition's next row, if it is at the former end or a download
	// has found nothing to read.
	if at.behind && at.pos.Less(disk) && !f.prefetches.view(p.prefetchKey()).alone {
		return false
	}
	if !known {
		at.pos, known = p.seekOnDisk(ctx, disk, last)
	} else if at.cleaned > 0 {
		p.left = at
	}
	if !known && (p.offset > 0 || !p.open.wasEmpty.Load()) {
		return false
	}
	from := disk.Seq
	if disk.Less(at.pos) {
		from = at.pos.Seq
	}
	if f.checkedLive(p.open) == nil || !known {
		if ends := f.recentEnds(p.open.log); len(ends) > 0 && f.readDisk(ctx, p, max(from, ends[0].from), last) {
			return true
		}
		if !known || f.unchecked {
			return false
		}
		f.checkLive(ctx, p, disk)
	}
	live := f.checkedLive(p.open)
	return live != nil && f.readDisk(ctx, p, max(from, live.from), last)
}

func (p *fetchPart) readFrames(ctx context.Context, from segment.Seq, last segment.Pos) (found bool) {
	if from > last.Seq {
		return false
	}
	// After an error, a partitionRead continues at the first missing record, and reports it.
	_ = p.open.log.Topics().ReadFrames(ctx, p.open.stream, from, last.Seq, func(f *segment.Frame) bool {
		before := p.bytes
		here, ended := p.addFrame(f, segment.Pos{Epoch: last.Epoch, Seq: from})
		found = found || here
		// A frame is read whole, so one that is unlikely to fit is left to the next fetch.
		return ended && p.offset < p.readable() && (p.bytes < minFrameStop || p.limit-p.bytes >= p.bytes-before)
	})
	if found {
		p.leaveBookmark(true)
	}
	return found
}

// minFrameStop is the size up to which a partition's limit is filled exactly.
const minFrameStop = 128 << 10

// leaveBookmark follows addFrame.
func (p *fetchPart) leaveBookmark(behind bool) {
	if p.More = p.offset < p.End; p.More && p.Count > 0 && p.left.offset == p.offset {
		p.left.behind = behind
		p.open.remember(p.offset, p.left)
	}
}

// place returns the bookmark of the part's offset, unless that is lost or in a gap.
func (p *fetchPart) place() (_ bookmark, known bool) {
	if p.left.offset == p.offset && p.left.pos != (segment.Pos{}) {
		return p.left, true
	}
	if at, ok := p.open.bookmarkFor(p.offset); ok && at.offset == p.offset {
		return at, true
	}
	return bookmark{}, false
}

// atEnd reports whether a part is known to have nothing to read. It makes no request.
func (p *fetchPart) atEnd(ctx context.Context) bool {
	if !p.open.endLoaded() {
		return false
	}
	v, err := p.open.view(ctx)
	return err != nil || p.offset >= v.end.Next
}

// sameLog returns the parts in p's log, from an index on.
func (f *fetch) sameLog(p *fetchPart, from int) (parts []*fetchPart) {
	for _, q := range f.parts[from:] {
		if q.Err == nil && q.open.log == p.open.log {
			parts = append(parts, q)
		}
	}
	return parts
}
