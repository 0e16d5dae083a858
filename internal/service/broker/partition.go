package broker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxBookmarks bounds the consumers at different offsets of one partition that fetch without a seek.
const maxBookmarks = 128

// partition is a partition that this writer leads, in one term. It is registered before its topic
// is read, so a deletion either closes it or is seen by that read.
type partition struct {
	stream string
	log    localLog
	record atomic.Pointer[topicRecord] // set once
	closed atomic.Bool

	mu        sync.Mutex
	bookmarks []keptBookmark // the newest is last
	first     bookmark       // the first live row when it was last looked up; the offset is -1 before
	endSeen   int64          // the offset of the newest bookmark at the end, or -1
}

// bookmark means that the first row from pos on has the offset, unless it was deleted or follows a gap.
type bookmark struct {
	offset   int64
	pos      segment.Pos
	rowBytes int       // the recent average, or 0
	left     time.Time // when a fetch ended here, or zero
}

// keptBookmark is where a fetch of an offset starts. That is at an earlier offset if this one is
// lost or in a gap.
type keptBookmark struct {
	fetched int64
	bookmark
}

// openPartition checks the caller's rights, that a partition exists and that this writer leads it.
// It queries the catalog only on the partition's first use after a change of owner or topic.
func (s *Session) openPartition(ctx context.Context, scope string, p Partition) (*partition, error) {
	r, err := s.Rights(scope)
	if err != nil {
		return nil, err
	}
	prefix, err := s.topicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	stream := prefix.Stream(p.Topic, p.Index)
	if err := s.checkStream(r, scope, stream); err != nil {
		return nil, err
	}
	if !prefix.Has(stream) {
		return nil, noTopic(p.Topic)
	}
	log := s.streamLog(stream)
	if !log.exists() {
		if s.topics.cached(p.Topic).checkPartition(p) != nil {
			rec, err := s.loadTopic(ctx, p.Topic)
			if err = cmp.Or(err, rec.checkPartition(p)); err != nil {
				return nil, err
			}
		}
		return nil, &localtier.NotOwnerError{Stream: stream, Shard: s.ChainOf(stream).Shard}
	}
	open := s.topics.register(p, stream, log)
	if open.record.Load() == nil {
		rec, err := s.loadTopic(ctx, p.Topic)
		if err = cmp.Or(err, rec.checkPartition(p)); err != nil {
			s.topics.close(func(_ Partition, other *partition) bool { return other == open })
			return nil, err
		}
		open.record.CompareAndSwap(nil, &rec)
	}
	return open, nil
}

func (t *topics) register(p Partition, stream string, log localLog) *partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch old := t.partitions[p]; {
	case old != nil && old.log == log:
		return old
	case old != nil:
		old.closed.Store(true)
	case t.partitions == nil:
		t.partitions = map[Partition]*partition{}
	}
	t.partitions[p] = &partition{stream: stream, log: log, first: bookmark{offset: -1}, endSeen: -1}
	return t.partitions[p]
}

// close makes the next use of some partitions read their topic again.
func (t *topics) close(match func(Partition, *partition) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p, open := range t.partitions {
		if match(p, open) {
			open.closed.Store(true)
			delete(t.partitions, p)
		}
	}
}

// view returns the rows that consumers may see. It leaves a bookmark at their end, so that a
// consumer that waits there needs no seek.
func (p *partition) view(ctx context.Context) (partitionView, error) {
	end, err := p.log.epoch.topicLog().End(ctx, p.stream)
	if err != nil {
		return partitionView{}, err
	}
	p.mu.Lock()
	moved := p.endSeen != end.Next
	p.endSeen = end.Next
	p.mu.Unlock()
	if moved {
		p.remember(end.Next, bookmarkAtEnd(end))
	}
	return partitionView{p.log.epoch, p.stream, end}, nil
}

func bookmarkAtEnd(end topic.End) bookmark {
	if end.Last == (segment.Pos{}) {
		return bookmark{offset: end.Next}
	}
	return bookmark{offset: end.Next, pos: end.Last.Next()}
}

// remember ignores the zero position, from which a read would skip deleted rows.
func (p *partition) remember(fetched int64, b bookmark) {
	if b.pos == (segment.Pos{}) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bookmarks = append(slices.DeleteFunc(p.bookmarks, func(old keptBookmark) bool { return old.fetched == fetched }), keptBookmark{fetched, b})
	if len(p.bookmarks) > maxBookmarks {
		p.bookmarks = slices.Delete(p.bookmarks, 0, 1)
	}
}

func (p *partition) bookmarkFor(fetched int64) (bookmark, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range slices.Backward(p.bookmarks) {
		if b.fetched == fetched {
			return b.bookmark, true
		}
	}
	return bookmark{}, false
}

func (p *partition) knownFirst() bookmark {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.first
}

func (p *partition) noteFirst(b bookmark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first.offset <= b.offset {
		p.first = b
	}
}

// topicLog returns the writer's side of partitions.
func (e *epoch) topicLog() topic.Log { return e.writer.Topics() }
