package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/statetable"
	"github.com/strandline/strandline/internal/topic"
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
	marks    []offsetMark // one for each append after absorbed
	// inherited is the segment of the first mark if an earlier run wrote it. Until that mark is
	// absorbed, the field absorbed is unknown.
	inherited segment.ID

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

func (m offsetMark) end(epoch segment.Epoch) topic.End {
	return topic.End{Last: segment.Pos{Epoch: epoch, Seq: m.last}, Next: m.next}
}

// advance drops the marks before the first unabsorbed row.
func (c *counter) advance(unabsorbed segment.Pos) {
	if n := c.before(unabsorbed.Seq); n > 0 {
		c.absorbed, c.inherited = c.marks[n-1].end(unabsorbed.Epoch), 0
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
	c := &counter{loading: make(chan struct{})}
	if cs.byStream == nil {
		cs.byStream = map[string]*counter{}
	}
	cs.byStream[stream] = c
	cs.mu.Unlock()

	loaded, err := s.readCounter(ctx, stream)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	close(c.loading)
	if err != nil {
		if cs.byStream[stream] == c {
			delete(cs.byStream, stream)
		}
		return nil, err
	}
	*c = loaded
	c.used = s.now()
	return c, nil
}

func (s *shardLog) readCounter(ctx context.Context, stream string) (counter, error) {
	finder, err := s.finder(ctx)
	if err != nil {
		return counter{}, err
	}
	tail, unabsorbed, err := s.unabsorbedTail(ctx, stream)
	if err == nil && unabsorbed == 0 {
		tail, err = s.absorbedTail(ctx, finder.Catalog, stream)
	}
	if err != nil {
		return counter{}, fmt.Errorf("read the last row of stream %q: %w", stream, err)
	}
	end, err := finder.EndAfter(ctx, stream, tail)
	switch {
	case err != nil:
		return counter{}, err
	case unabsorbed != 0:
		return counter{marks: []offsetMark{{end.Last.Seq, end.Next}}, inherited: unabsorbed}, nil
	case tail.Numbered():
		return counter{absorbed: end}, nil
	}
	// The result may be an estimate, which a later owner must not undercut.
	return counter{absorbed: end, saved: end.Last}, topic.SaveEnd(ctx, statetable.Writable(s.catalog), stream, end)
}

func (s *shardLog) finder(ctx context.Context) (topic.Finder, error) {
	cat, err := catalogWith[topic.Catalog](ctx, s.catalog, "Plan")
	return topic.Finder{Catalog: cat, Classes: s.classes, Prefix: s.limits.prefix.get()}, err
}

// unabsorbedTail returns a partition's last row and its segment. The segment is 0 if all of the
// partition's rows are absorbed.
func (s *shardLog) unabsorbedTail(ctx context.Context, stream string) (topic.Tail, segment.ID, error) {
	// An append from before the prefix was known may still be on its way to the disk.
	s.number.Lock()
	queued := s.index.pending.find(stream)
	s.number.Unlock()
	if err := awaitClosed(ctx, queued); err != nil {
		return topic.Tail{}, 0, err
	}
	s.index.settle()
	seq, id, err := s.lastLocal(ctx, stream, s.chainRow().NextSeq)
	for errors.Is(err, errTipMoved) {
		seq, id, err = s.lastLocal(ctx, stream, s.chainRow().NextSeq)
	}
	if err != nil || seq == 0 {
		return topic.Tail{}, 0, err
	}
	tail, err := s.localTail(ctx, stream, seq)
	if err != nil || tail.Numbered() {
		return tail, id, err
	}
	return topic.Tail{}, 0, s.waitShared(ctx, id) // rows without offsets are counted in the bucket
}

// absorbedTail spares the Finder a read from the bucket if the last row is still on the disk.
func (s *shardLog) absorbedTail(ctx context.Context, cat planner, stream string) (tail topic.Tail, _ error) {
	plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return tail, err
	}
	last := plan.Stream.Last
	if last.Epoch == s.chain.Epoch {
		if tail, err = s.localTail(ctx, stream, last.Seq); err == nil && tail.Numbered() {
			return tail, nil
		}
	}
	return topic.Tail{Before: last}, nil
}

// localTail is empty if the row is no longer on the disk.
func (s *shardLog) localTail(ctx context.Context, stream string, seq segment.Seq) (tail topic.Tail, _ error) {
	err := s.read(ctx, stream, seq, seq, func(_ string, row segment.Row) bool {
		tail.Add(s.chain.Epoch, row)
		return true
	})
	if _, gone := errors.AsType[*NotLocalError](err); gone {
		err = nil
	}
	return tail, err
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
	for {
		if err := s.unreadableNow(); err != nil {
			return topic.End{}, err
		}
		c, err := s.loadCounter(ctx, stream)
		if err != nil {
			return topic.End{}, err
		}
		unabsorbed, unseen := s.frontier()
		s.counters.mu.Lock()
		c.advance(unabsorbed)
		end, inherited := c.absorbed, c.inherited
		c.seen = max(c.seen, unseen) // the mirror starts again after a database failover
		if n := c.before(c.seen); mirrored && n > 0 {
			end, inherited = c.marks[n-1].end(s.chain.Epoch), 0
		}
		s.counters.mu.Unlock()
		if inherited == 0 {
			return end, nil
		}
		if err := s.waitShared(ctx, inherited); err != nil {
			return topic.End{}, err
		}
	}
}

const (
	// quietTime is how long a partition has no append before its end is saved.
	quietTime = 10 * time.Second
	// counterLife is how long an unused counter stays in memory.
	counterLife = 10 * time.Minute
)

// saveEnds saves the ends of the partitions that have been quiet for a time, and drops unused counters.
func (s *shardLog) saveEnds(ctx context.Context, quiet time.Duration) error {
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
		case c.loading != nil || c.inherited != 0 || now.Sub(c.appended) < quiet:
		case c.saved != c.absorbed.Last:
			due = append(due, unsaved{stream, c, c.absorbed})
		case len(c.marks) == 0 && now.Sub(c.used) > counterLife:
			delete(cs.byStream, stream)
		}
	}
	cs.mu.Unlock()
	slices.SortFunc(due, func(a, b unsaved) int { return cmp.Compare(a.stream, b.stream) })
	for _, u := range due {
		if err := topic.SaveEnd(ctx, statetable.Writable(s.catalog), u.stream, u.end); err != nil {
			return err
		}
		cs.mu.Lock()
		u.c.saved = u.end.Last
		cs.mu.Unlock()
	}
	return nil
}

// saveLastEnds runs before the shard is released. The next owner can also read the last rows, so a
// failure matters only if those expire first.
func (s *shardLog) saveLastEnds(ctx context.Context) {
	if err := within(ctx, markTimeout, func(ctx context.Context) error { return s.saveEnds(ctx, 0) }); err != nil {
		s.log.Info("cannot save the ends of all partitions before releasing the shard", "chain", s.chain.String(), "error", err)
	}
}
