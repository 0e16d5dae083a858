package localtier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// counters has the next offset of each partition that a shard has used lately.
type counters struct {
	mu       sync.Mutex // taken after number; guards the counters too
	byStream map[string]*counter
}

// counter numbers one partition. No row of the partition is enqueued while it is missing or loading.
type counter struct {
	loading chan struct{} // nil once it is loaded

	absorbed topic.End
	marks    []offsetMark           // one for each append after absorbed
	order    *stranded.SalvageOrder // of the last append, if it had one; the number lock guards it

	since  topic.End     // see topic.Begins
	begins []topic.Begin // only appended to, or replaced

	seen           segment.Seq // consumers may have seen the rows before it
	saved          segment.Pos // the Last of the saved End, if known
	appended, used time.Time
}

// offsetMark is the end of a frame.
type offsetMark struct {
	last segment.Seq
	next int64
}

func (c *counter) next() int64 {
	if n := len(c.marks); n > 0 {
		return c.marks[n-1].next
	}
	return c.absorbed.Next
}

// before counts the marks before a seq.
func (c *counter) before(seq segment.Seq) int {
	return sort.Search(len(c.marks), func(i int) bool { return c.marks[i].last >= seq })
}

func (c *counter) endAt(m offsetMark, epoch segment.Epoch) topic.End {
	return topic.End{Last: segment.Pos{Epoch: epoch, Seq: m.last}, Next: m.next, Skipped: c.absorbed.Skipped}
}

// advance drops the marks before the first unabsorbed row.
func (c *counter) advance(unabsorbed segment.Pos) {
	if n := c.before(unabsorbed.Seq); n > 0 {
		c.absorbed = c.endAt(c.marks[n-1], unabsorbed.Epoch)
		if c.marks = c.marks[n:]; len(c.marks) == 0 {
			c.marks = nil
		}
	}
}

// errNoCounter makes an append load its partition's counter and try again.
var errNoCounter = errors.New("the partition's next offset is not loaded")

// rollBack returns the offsets of the rows from a seq on, which the log has taken back.
func (cs *counters) rollBack(from segment.Seq) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.byStream {
		c.marks = c.marks[:c.before(from)]
		c.dropBegins(func(b topic.Begin) bool { return b.Pos.Seq >= from })
	}
}

// peek returns a partition's next offset. The number lock is held.
func (cs *counters) peek(stream string, now time.Time) (*counter, int64, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.byStream[stream]
	if c == nil || c.loading != nil {
		return nil, 0, errNoCounter
	}
	c.appended, c.used = now, now
	return c, c.next(), nil
}

// add records a frame that was queued. The number lock is held.
func (cs *counters) add(c *counter, m offsetMark) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.marks = append(c.marks, m)
}

func (cs *counters) drop(stream string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	delete(cs.byStream, stream)
}

// loadCounter returns a partition's counter, which it loads on first use.
func (s *shardLog) loadCounter(ctx context.Context, stream string) (*counter, error) {
	cs := &s.counters
	for {
		cs.mu.Lock()
		c := cs.byStream[stream]
		if c == nil {
			break
		}
		loading := c.loading
		c.used = s.now()
		cs.mu.Unlock()
		if loading == nil {
			return c, nil
		}
		if err := awaitClosed(ctx, loading); err != nil {
			return nil, err
		}
	}
	c := cs.begin(stream)
	cs.mu.Unlock()
	end, err := s.readEnd(ctx, stream)
	if err != nil {
		cs.abandon(stream, c)
		return nil, err
	}
	cs.finish(c, end, s.now())
	return c, nil
}

// begin adds a counter that is loading, which the caller must finish or abandon. The lock is held.
func (cs *counters) begin(stream string) *counter {
	if cs.byStream == nil {
		cs.byStream = map[string]*counter{}
	}
	cs.byStream[stream] = &counter{loading: make(chan struct{})}
	return cs.byStream[stream]
}

func (cs *counters) finish(c *counter, end topic.End, now time.Time) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	close(c.loading)
	*c = counter{absorbed: end, since: end, used: now}
}

// abandon leaves a counter to its next user, unless it is finished.
func (cs *counters) abandon(stream string, c *counter) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c.loading == nil {
		return
	}
	close(c.loading)
	if cs.byStream[stream] == c {
		delete(cs.byStream, stream)
	}
}

// readEnd first publishes the rows that no counter has seen: those of an earlier run, and those
// from before the prefix was known.
func (s *shardLog) readEnd(ctx context.Context, stream string) (topic.End, error) {
	s.number.Lock() // an append that holds it may not know the prefix yet
	queued := s.index.pending.find(stream)
	s.number.Unlock()
	if err := awaitClosed(ctx, queued); err != nil {
		return topic.End{}, err
	}
	if err := s.publishPaused(ctx, &streamPause{name: stream}); err != nil {
		return topic.End{}, err
	}
	finder, err := s.finder(ctx)
	if err != nil {
		return topic.End{}, err
	}
	end, err := finder.End(ctx, stream)
	if err == nil && hasUnsavedGap(end) {
		err = s.saveGap(ctx, stream, end)
	}
	return end, err
}

func (s *shardLog) finder(ctx context.Context) (topic.Finder, error) {
	cat, err := catalogWith[topic.Catalog](ctx, s.catalog, "Plan")
	return topic.Finder{Catalog: cat, Classes: s.classes, Prefix: s.limits.prefix.Get()}, err
}

func hasUnsavedGap(e topic.End) bool { return e.Next > 0 && e.Skipped.To == e.Next && !e.Journaled }

// saveGap stores an end that follows a gap, also in the journal. Once a row follows the gap, nothing
// else shows where it began. After a crash in here, the next owner starts again.
func (s *shardLog) saveGap(ctx context.Context, stream string, end topic.End) error {
	state := statetable.Writable(s.catalog)
	if err := journal.BatchRepeatable(ctx, func(ctx context.Context) error { return topic.SaveGap(ctx, state, stream, end) }); err != nil {
		return err
	}
	end.Journaled = true
	return topic.SaveGap(ctx, state, stream, end)
}

// frontier returns the first row that is not absorbed, and the first that is not mirrored either.
func (s *shardLog) frontier() (unabsorbed segment.Pos, unseen segment.Seq) {
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	return segment.Pos{Epoch: s.chain.Epoch, Seq: p.row.NextSeq}, max(p.row.NextSeq, s.mirror.sent.next)
}

// partitionEnd returns the end of a partition's absorbed rows, and with mirrored that of its
// mirrored ones.
func (s *shardLog) partitionEnd(ctx context.Context, stream string, mirrored bool) (topic.End, error) {
	if err := s.unreadableNow(); err != nil {
		return topic.End{}, err
	}
	c, err := s.loadCounter(ctx, stream)
	if err != nil {
		return topic.End{}, err
	}
	unabsorbed, unseen := s.frontier()
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	return c.end(unabsorbed, unseen, mirrored), nil
}

// end takes the shard's frontier. The lock is held.
func (c *counter) end(unabsorbed segment.Pos, unseen segment.Seq, mirrored bool) topic.End {
	c.advance(unabsorbed)
	c.seen = max(c.seen, unseen) // the mirror starts again after a database failover
	if n := c.before(c.seen); mirrored && n > 0 {
		return c.endAt(c.marks[n-1], unabsorbed.Epoch)
	}
	return c.absorbed
}

const (
	// quietTime is how long a partition has no append before its end is saved.
	quietTime = 10 * time.Second
	// counterLife is how long an unused counter stays in memory.
	counterLife = 10 * time.Minute
)

// saveEnds saves the ends of the partitions that have been quiet for a time, and drops unused counters.
// The next owner can also read the last rows, so a failure matters only if those expire first.
func (s *shardLog) saveEnds(ctx context.Context, quiet time.Duration) {
	type unsaved struct {
		stream string
		c      *counter
		end    topic.End
	}
	var due []unsaved
	cs, now := &s.counters, s.now()
	unabsorbed, _ := s.frontier()
	cs.mu.Lock()
	for stream, c := range cs.byStream {
		switch c.advance(unabsorbed); {
		case c.loading != nil || now.Sub(c.appended) < quiet:
		case c.saved != c.absorbed.Last:
			due = append(due, unsaved{stream, c, c.absorbed})
		case len(c.marks) == 0 && now.Sub(c.used) > counterLife:
			delete(cs.byStream, stream)
		}
	}
	cs.mu.Unlock()
	slices.SortFunc(due, func(a, b unsaved) int { return cmp.Compare(a.stream, b.stream) })
	for page := range slices.Chunk(due, topic.Page) {
		ends := make(map[string]topic.End, len(page))
		for _, u := range page {
			ends[u.stream] = u.end
		}
		ctx, cancel := context.WithTimeout(ctx, markTimeout+time.Duration(len(page)-1)*time.Millisecond)
		err := topic.SaveEnds(ctx, statetable.Writable(s.catalog), ends)
		if cancel(); err != nil {
			s.log.Debug("cannot save the ends of all partitions", "chain", s.chain.String(), "error", err)
			return
		}
		cs.mu.Lock()
		for _, u := range page {
			u.c.saved = u.end.Last
		}
		cs.mu.Unlock()
	}
}
