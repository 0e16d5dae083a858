package partitions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// End returns the end of the rows that consumers may see, which are the absorbed, stored and mirrored ones.
func (s *Shard) End(ctx context.Context, stream string) (topic.End, error) {
	c, err := s.loadCounter(ctx, stream)
	if err != nil {
		return topic.End{}, err
	}
	unabsorbed, unseen := s.log.Frontier()
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	return c.end(unabsorbed, unseen), nil
}

// NextOffset returns the offset after all queued records, whether or not consumers may see them.
func (s *Shard) NextOffset(ctx context.Context, stream string) (int64, error) {
	c, err := s.loadCounter(ctx, stream)
	if err != nil {
		return 0, err
	}
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	return c.next(), nil
}

// Begins is End with the transactions that this owner has appended to. It first forgets those for
// which ended, which must not block, reports true.
func (s *Shard) Begins(ctx context.Context, stream string, ended func(uint64) bool) (topic.Begins, error) {
	c, err := s.loadCounter(ctx, stream)
	if err != nil {
		return topic.Begins{}, err
	}
	unabsorbed, unseen := s.log.Frontier()
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	c.dropBegins(func(b topic.Begin) bool { return ended(b.Transaction) })
	return topic.Begins{End: c.end(unabsorbed, unseen), Since: c.since, Rows: slices.Clip(c.begins), Withheld: c.withholds()}, nil
}

const (
	// QuietTime is how long a partition has no append before its end is saved.
	QuietTime = 10 * time.Second
	// keptCounters stay in memory however long they are unused, because loading one needs the catalog. They take about 10 MiB.
	keptCounters = 25_000
	// counterLife is how long a further unused counter stays.
	counterLife = 10 * time.Minute
)

// SaveEnds saves the ends of the partitions that have been quiet for a time, and drops surplus counters.
// A failure only costs reads: the next owner, or whoever deletes the last rows, finds the ends in those.
func (s *Shard) SaveEnds(ctx context.Context, quiet time.Duration) {
	type unsaved struct {
		stream string
		c      *counter
		end    topic.End
	}
	var due []unsaved
	cs, now := &s.counters, s.opts.Now()
	unabsorbed, _ := s.log.Frontier()
	cs.mu.Lock()
	for stream, c := range cs.byStream {
		switch c.advance(unabsorbed); {
		case c.loading != nil || now.Sub(c.appended) < quiet:
		case c.saved != c.absorbed.Last:
			due = append(due, unsaved{stream, c, c.absorbed})
		case len(cs.byStream) > keptCounters && len(c.marks) == 0 && now.Sub(c.used) > counterLife:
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
		ctx, cancel := context.WithTimeout(ctx, s.opts.extend(queryTimeout)+time.Duration(len(page)-1)*time.Millisecond)
		err := topic.SaveEnds(ctx, s.opts.State, ends)
		if cancel(); err != nil {
			s.opts.Logger.Debug("cannot save the ends of all partitions", "chain", s.opts.Chain.String(), "error", err)
			return
		}
		cs.mu.Lock()
		for _, u := range page {
			u.c.saved = u.end.Last
		}
		cs.mu.Unlock()
	}
}
