package broker

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/access"
	"github.com/strandline/strandline/internal/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxBookmarks bounds the consumers at different offsets of one partition that fetch without a seek.
const maxBookmarks = 128

// partition is a partition that this writer leads, in one term. It is created from a fresh read of
// the topic, so a new owner never accepts records for a topic whose deletion its predecessor confirmed.
type partition struct {
	stream  string
	topicID string
	log     localLog
	gate    *produceGate

	mu        sync.Mutex
	bookmarks []bookmark // the most recently used is last
	first     bookmark   // the first live row when it was last looked up; the offset is -1 before
	endSeen   int64      // the offset of the newest bookmark at the end, or -1
}

// bookmark means that the first row from pos on has the offset, unless it was deleted or follows a gap.
type bookmark struct {
	offset   int64
	pos      segment.Pos
	rowBytes int       // the recent average, or 0
	left     time.Time // when a fetch ended here, or zero
}

// produceGate lets a deletion wait for the batches that were admitted but not yet enqueued.
type produceGate struct {
	entered *semaphore.Weighted
	closed  bool // changed only while all of entered is held
}

// openPartition checks the caller's rights, that a partition exists and that this writer leads it.
// It queries the catalog only on the partition's first use in a term.
func (s *Session) openPartition(ctx context.Context, scope string, p Partition) (*partition, topicRecord, error) {
	r, err := s.Rights(scope)
	if err != nil {
		return nil, topicRecord{}, err
	}
	prefix, err := s.topicPrefix(ctx)
	if err != nil {
		return nil, topicRecord{}, err
	}
	stream, t := prefix.Stream(p.Topic, p.Index), &s.topics
	if err := s.checkStream(r, scope, stream); err != nil {
		return nil, topicRecord{}, err
	}
	if !prefix.Has(stream) {
		return nil, topicRecord{}, noTopic(p.Topic)
	}
	for {
		log := s.streamLog(stream)
		if !log.exists() {
			return nil, topicRecord{}, cmp.Or[error](s.hasPartition(ctx, p), &localtier.NotOwnerError{Stream: stream, Shard: s.ChainOf(stream).Shard})
		}
		t.mu.RLock()
		open, rec, generation := t.partitions[p], t.records[p.Topic], t.generation
		t.mu.RUnlock()
		if open != nil && open.log == log && open.topicID == rec.ID && rec.checkPartition(p) == nil {
			return open, rec, nil
		}
		rec, err := s.loadTopic(ctx, p.Topic)
		if err = cmp.Or(err, rec.checkPartition(p)); err != nil {
			return nil, rec, err
		}
		t.add(p, &partition{stream: stream, topicID: rec.ID, log: log, first: bookmark{offset: -1}, endSeen: -1}, generation)
	}
}

// add does nothing if a deletion may have come since the generation.
func (t *topics) add(p Partition, fresh *partition, generation uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch old := t.partitions[p]; {
	case generation != t.generation, old != nil && old.log == fresh.log && old.topicID == fresh.topicID:
		return
	case old != nil:
		fresh.gate = old.gate
	default:
		fresh.gate = &produceGate{entered: semaphore.NewWeighted(math.MaxInt64)}
	}
	if t.partitions == nil {
		t.partitions = map[Partition]*partition{}
	}
	t.partitions[p] = fresh
}

// close returns once no batch can be enqueued without a new read of the topic.
func (t *topics) close(ctx context.Context, p Partition) error {
	t.mu.Lock()
	open := t.partitions[p]
	delete(t.records, p.Topic)
	t.generation++
	t.mu.Unlock()
	if open == nil {
		return nil
	}
	if err := open.gate.entered.Acquire(ctx, math.MaxInt64); err != nil {
		return err
	}
	defer open.gate.entered.Release(math.MaxInt64)
	open.gate.closed = true
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.partitions[p]; now != nil && now.gate == open.gate {
		delete(t.partitions, p)
	}
	return nil
}

// partitionTarget is where a produced batch goes.
type partitionTarget struct {
	stream          string
	maxMessageBytes int
	log             topic.Log
	topicID         string
}

// admitProduce is openPartition for a batch. Call release once the batch is enqueued: a topic's
// deletion waits for that.
func (s *Session) admitProduce(ctx context.Context, p Partition) (_ partitionTarget, release func(), _ error) {
	for {
		open, rec, err := s.openPartition(ctx, access.Append, p)
		if err == nil {
			err = open.gate.entered.Acquire(ctx, 1)
		}
		if err != nil {
			return partitionTarget{}, nil, err
		}
		if gate := open.gate; !gate.closed {
			return partitionTarget{open.stream, rec.maxMessageBytes(), open.log.epoch.topicLog(), rec.ID}, func() { gate.entered.Release(1) }, nil
		}
		open.gate.entered.Release(1)
	}
}

// end returns the end of the rows that consumers may see. It leaves a bookmark there, so that a
// consumer that waits at the end needs no seek.
func (p *partition) end(ctx context.Context) (topic.End, error) {
	end, err := p.log.epoch.topicLog().End(ctx, p.stream)
	if err != nil {
		return end, err
	}
	p.mu.Lock()
	moved := p.endSeen != end.Next
	p.endSeen = end.Next
	p.mu.Unlock()
	if moved {
		p.remember(bookmarkAtEnd(end))
	}
	return end, nil
}

func bookmarkAtEnd(end topic.End) bookmark {
	if end.Last == (segment.Pos{}) {
		return bookmark{offset: end.Next}
	}
	return bookmark{offset: end.Next, pos: end.Last.Next()}
}

func (p *partition) remember(b bookmark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bookmarks = append(slices.DeleteFunc(p.bookmarks, func(old bookmark) bool { return old.offset == b.offset }), b)
	if len(p.bookmarks) > maxBookmarks {
		p.bookmarks = slices.Delete(p.bookmarks, 0, 1)
	}
}

func (p *partition) bookmarkAt(offset int64) (bookmark, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range slices.Backward(p.bookmarks) {
		if b.offset == offset {
			return b, true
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
