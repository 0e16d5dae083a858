package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxBookmarks bounds the consumers at different offsets of one partition that fetch without a seek.
// Once requests have used manyPartitions, each further one gets fewBookmarks.
const maxBookmarks, manyPartitions, fewBookmarks = 128, 500, 8

// partition is a partition that this writer leads, in one term. It is registered before its topic
// is read, so a deletion either closes it or is seen by that read.
type partition struct {
	topic  string
	stream string
	index  int32
	log    broker.Log
	ended  func(transaction uint64) bool
	record atomic.Pointer[Definition] // set once, and replaced only for new defaults
	closed atomic.Bool

	wasEmpty       atomic.Bool // it was viewed before its stream's first row
	transactional  atomic.Bool // it is known to have rows of transactions
	topicJournaled atomic.Bool // see journalTopics
	prepared       atomic.Bool // see preparation
	used           atomic.Bool // see noteUse; set under Service.mu
	deleted        atomic.Pointer[finalDelete]
	postponed      atomic.Pointer[postponedDelete]
	live           atomic.Pointer[liveRows]
	startLease     atomic.Pointer[broker.ReadLease] // under which first was confirmed; see loadNeighbours

	viewed, startChecked, loadStarted instant
	refused                           atomic.Pointer[int64] // the last offset whose read was slow and could not be detached

	mu            sync.Mutex
	bookmarkLimit int
	bookmarks     []keptBookmark // the newest is last
	first         bookmark       // the first live row when it was last looked up; the offset is -1 before
	endSeen       int64          // the offset of the newest bookmark at the end, or -1
	failed        []failedRead
	search        *endSearch
	earlier       earlierBegins
	producers     []ProducerState // the most recent is last
}

// bookmark means that the first row from pos on has the offset, unless it was deleted or follows a gap.
type bookmark struct {
	offset   int64
	cleaned  int64 // so many offsets from that one on were cleaned, and pos is after them
	pos      segment.Pos
	rowBytes int       // the recent average, or 0
	left     time.Time // when a fetch ended here, or zero
	behind   bool      // later rows were visible then
}

// rowOffset is the offset of the first row from pos on.
func (b *bookmark) rowOffset() int64 { return b.offset + b.cleaned }

// keptBookmark is where a fetch of an offset starts. That is at an earlier offset if this one is
// lost or in a gap.
type keptBookmark struct {
	fetched int64
	bookmark
}

// openPartition checks the caller's rights, that a partition exists and that this writer leads it.
// It queries the catalog only on the partition's first use after a change of owner or topic.
func (s *Session) openPartition(ctx context.Context, need broker.Need, p Partition) (*partition, error) {
	grant, err := s.caller.Grant(need)
	if err != nil {
		return nil, err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, err
	}
	stream := prefix.Stream(p.Topic, p.Index)
	if err := grant.Check(broker.OnPartition(p.Topic, stream)); err != nil {
		return nil, err
	}
	if !prefix.Has(stream) {
		return nil, noTopic(p.Topic)
	}
	rec, preloaded := s.preloaded[p.Topic]
	if preloaded && rec.CheckPartition(p) != nil {
		return nil, rec.CheckPartition(p)
	}
	log := s.broker.StreamLog(stream)
	if !log.Exists() {
		if !preloaded && s.Cached(p.Topic).CheckPartition(p) != nil {
			rec, err := s.promptDefinition(ctx, p.Topic)
			if err = cmp.Or(err, rec.CheckPartition(p)); err != nil {
				return nil, err
			}
		}
		return nil, &localtier.NotOwnerError{Stream: stream, Shard: s.caller.ChainOf(stream).Shard}
	}
	open := s.register(p, stream, log)
	if open.record.Load() == nil {
		rec, err := s.promptDefinition(ctx, p.Topic)
		if err = cmp.Or(err, rec.CheckPartition(p)); err != nil {
			s.close(func(_ Partition, other *partition) bool { return other == open })
			return nil, err
		}
		open.define(&rec)
	}
	s.noteUse(open)
	return open, nil
}

// promptDefinition is Definition, but does not wait during an outage.
func (s *Service) promptDefinition(ctx context.Context, name string) (Definition, error) {
	return withoutWaiting(ctx, s, func(ctx context.Context) (Definition, error) { return s.Definition(ctx, name) })
}

// noteUse gives maxBookmarks to the first partitions that requests use, rather than to those that are only prepared.
func (s *Service) noteUse(p *partition) {
	if p.used.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.closed.Load() || p.used.Swap(true) {
		return
	}
	s.inUse++
	if s.inUse <= manyPartitions {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.bookmarkLimit = maxBookmarks
	}
}

// markClosed needs s.mu.
func (s *Service) markClosed(p *partition) {
	p.closed.Store(true)
	s.closings.Add(1)
	if p.used.Load() {
		s.inUse--
	}
}

// define sets the record unless the partition has one. The log learns of an import before a consumer
// loads the partition, because it accepts native rows for a loaded one during a catalog outage. That
// includes an import that has ended, because its end may not be journaled yet.
func (p *partition) define(rec *Definition) {
	if p.record.Load() == nil && rec.Import.Phase != "" {
		p.log.Topics().NoteImport(p.topic)
	}
	p.record.CompareAndSwap(nil, rec)
}

// openByID is openPartition for the topic with an ID, and never for a later one of its name.
func (s *Session) openByID(ctx context.Context, need broker.Need, id UUID, index int32) (*partition, error) {
	name, err := s.NameOf(ctx, id)
	if err != nil {
		return nil, err
	}
	open, err := s.openPartition(ctx, need, Partition{name, index})
	if errors.Is(err, ErrNoTopic) { // either the topic or only the partition
		if d, failed := s.directoryOnce(ctx); failed == nil && d.byID[id] == "" {
			return nil, noTopicID(id)
		}
	} else if err == nil && open.record.Load().UUID() != id {
		return nil, noTopicID(id)
	}
	return open, err
}

func (s *Service) register(p Partition, stream string, log broker.Log) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.partitions[p]; old != nil && old.log == log {
		return old
	} else if old != nil {
		s.markClosed(old)
	}
	s.partitions[p] = &partition{topic: p.Topic, stream: stream, index: p.Index, log: log, ended: s.ended, first: bookmark{offset: -1}, endSeen: -1, bookmarkLimit: fewBookmarks}
	return s.partitions[p]
}

// close makes the next use of some partitions read their topic again.
func (s *Service) close(match func(Partition, *partition) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, open := range s.partitions {
		if match(p, open) {
			s.markClosed(open)
			delete(s.partitions, p)
			s.changes.Add(1)
		}
	}
}

// view returns the rows that consumers may see. It leaves a bookmark at their end, so that a
// consumer that waits there needs no seek.
func (p *partition) view(ctx context.Context) (partitionView, error) {
	var got topic.Begins
	err := p.unlessLost(readKey{lookup: true, at: Latest}, func() (err error) {
		got, err = p.log.Topics().Begins(ctx, p.stream, p.ended)
		return err
	})
	if err != nil {
		return partitionView{}, err
	}
	end := got.End
	if p.viewed.set(); end.Next == 0 {
		p.noteFirst(bookmark{})
		p.wasEmpty.Store(end.Last == segment.Pos{})
	}
	p.mu.Lock()
	moved := p.endSeen != end.Next
	p.endSeen = end.Next
	p.mu.Unlock()
	if moved {
		p.remember(end.Next, bookmarkAtEnd(end))
	}
	return partitionView{p.log.View(p.stream, end.Last), p.stream, end, got.Since.Last, got.Rows, got.Withheld}, nil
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
	p.bookmarks = slices.DeleteFunc(p.bookmarks, func(old keptBookmark) bool { return old.fetched == fetched })
	if len(p.bookmarks) == p.bookmarkLimit {
		p.bookmarks = slices.Delete(p.bookmarks, 0, 1)
	}
	p.bookmarks = append(p.bookmarks, keptBookmark{fetched, b})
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

// endLoaded reports whether view needs no request. The log keeps an unused end for much longer.
func (p *partition) endLoaded() bool { return !p.viewed.olderThan(3*sessionSweep) && !p.closed.Load() }

// endsOnDisk reports whether the writer has the partition's last row without the bucket.
func (v *partitionView) endsOnDisk(ctx context.Context, log broker.Log) bool {
	first, _, err := log.Span(ctx)
	return err == nil && !v.end.Last.Less(segment.Pos{Epoch: log.Chain().Epoch, Seq: first})
}

// instant is a time that goroutines share. The zero value is long ago.
type instant struct{ nanos atomic.Int64 }

func (i *instant) set() { i.nanos.Store(time.Now().UnixNano()) }

func (i *instant) olderThan(d time.Duration) bool {
	return time.Since(time.Unix(0, i.nanos.Load())) > d
}
