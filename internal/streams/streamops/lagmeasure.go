package streamops

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

const (
	// lagPage is how many streams have their refs in memory together.
	lagPage = 250
	// lagAtOnce bounds the parallel downloads of a measurement.
	lagAtOnce = 8
)

// Effort says when a measurement downloads a ref whose unread rows the catalog cannot count.
type Effort int

// The efforts.
const (
	ReadAlways  Effort = iota
	ReadStalled        // only for a consumer that has not moved since an earlier measurement
	ReadNever
)

// Lag is what a consumer has not read of one stream.
type Lag struct {
	// Records leaves out deleted, lost, cleaned and aborted rows.
	Records int64
	// Seconds is the time since the first of them arrived, or nil if that is unknown. It is 0 while
	// that row's transaction is open, because the consumer may have to wait for it.
	Seconds   *float64
	Estimated bool

	oldest      segment.Pos // zero if no row is waiting
	unpublished bool        // oldest is in no slot yet
}

// Place is where a consumer continues: a cursor at Next, a group at Offset.
type Place struct {
	Next   segment.Pos
	Offset int64
}

// Backlog is a stream with its consumers.
type Backlog struct {
	Stream string
	// Lags has a key for each consumer. Measure sets the values.
	Lags map[Place]Lag
	// End is set if the consumers are groups.
	End  *topic.End
	Tail Tail

	from   segment.Pos // where the listing of refs begins
	spans  []span
	losses []topic.OffsetGap
}

// Backlogs collects consumers by stream.
type Backlogs struct {
	List     []*Backlog
	ByStream map[string]*Backlog
}

// Add includes a consumer.
func (s *Backlogs) Add(stream string, at Place) {
	if s.ByStream == nil {
		s.ByStream = map[string]*Backlog{}
	}
	if s.ByStream[stream] == nil {
		s.ByStream[stream] = &Backlog{Stream: stream, Lags: map[Place]Lag{}}
		s.List = append(s.List, s.ByStream[stream])
	}
	s.ByStream[stream].Lags[at] = Lag{}
}

// CaughtUp reports whether the consumers are groups that are all at the end.
func (b *Backlog) CaughtUp() bool { return b.End != nil && b.slowest().Offset >= b.End.Next }

func (b *Backlog) slowest() (slowest Place) {
	first := true
	for at := range b.Lags {
		if first || at.Offset < slowest.Offset || at.Next.Less(slowest.Next) {
			slowest, first = at, false
		}
	}
	return slowest
}

// Measurement computes the lag of groups and cursors. It serves one request, whose downloads it limits.
type Measurement struct {
	m        *Manager
	effort   Effort
	prefix   topic.Prefix
	outcomes *txn.Outcomes

	view       *txn.View              // nil until a partition needs it
	unresolved map[string]segment.Pos // by stream: aborted or open rows may follow
	unlisted   bool                   // open rows may be in any partition
	began      time.Time
	reads      atomic.Int64
	bytes      atomic.Int64
}

// NewMeasurement needs outcomes unless the prefix is empty.
func (m *Manager) NewMeasurement(e Effort, prefix topic.Prefix, outcomes *txn.Outcomes) *Measurement {
	return &Measurement{m: m, effort: e, prefix: prefix, outcomes: outcomes}
}

// Measure fills in the lags. Its queries are shared by lagPage streams, or catalog.MaxPage refs.
func (x *Measurement) Measure(ctx context.Context, all []*Backlog) error {
	var behind []*Backlog
	for _, b := range all {
		if !b.CaughtUp() {
			behind = append(behind, b)
			continue
		}
		x.m.lag.starts.put(b.Stream, b.End.Last, 1)
		for at := range b.Lags {
			b.Lags[at] = Lag{Seconds: new(0.0)}
		}
	}
	for page := range slices.Chunk(behind, lagPage) {
		for _, step := range []func(context.Context, []*Backlog) error{x.loadLosses, x.loadSpans, x.loadTransactions, x.countAll, x.setAges} {
			if err := step(ctx, page); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadSpans lists a partition from where its slowest group was last time, and again if that is too late.
func (x *Measurement) loadSpans(ctx context.Context, page []*Backlog) error {
	for _, b := range page {
		if b.from = b.slowest().Next; b.End != nil {
			b.from, _ = x.m.lag.starts.get(b.Stream)
		}
	}
	for len(page) > 0 {
		if err := x.listRefs(ctx, page); err != nil {
			return err
		}
		var again []*Backlog
		for _, b := range page {
			if b.End == nil {
				continue
			}
			start := b.numberRefs()
			if x.m.lag.starts.put(b.Stream, start, 1); start == (segment.Pos{}) && b.from != start {
				b.from, b.spans, again = start, nil, append(again, b)
			}
		}
		page = again
	}
	return nil
}

func (x *Measurement) listRefs(ctx context.Context, pending []*Backlog) error {
	for len(pending) > 0 {
		requests := make([]catalog.PlanRequest, len(pending))
		for i, b := range pending {
			if requests[i] = (catalog.PlanRequest{Stream: b.Stream, From: b.from, Limit: catalog.MaxPage / len(pending)}); b.End != nil {
				requests[i].To = b.End.Last
			}
			if n := len(b.spans); n > 0 {
				requests[i].From = b.spans[n-1].last.Next()
			}
		}
		plans, err := streambatch.PlanStreams(ctx, x.m.cat, requests)
		if err != nil {
			return err
		}
		var more []*Backlog
		for i, b := range pending {
			if b.addRefs(&plans[i]); plans[i].More && len(plans[i].Refs) > 0 {
				more = append(more, b)
			}
		}
		pending = more
	}
	return nil
}

func (x *Measurement) loadTransactions(ctx context.Context, page []*Backlog) (err error) {
	if x.view != nil || !slices.ContainsFunc(page, func(b *Backlog) bool { return x.prefix.Has(b.Stream) }) {
		return nil
	}
	if x.view, err = x.outcomes.Refresh(ctx); err != nil || !x.view.Used() {
		return err
	}
	x.unresolved = map[string]segment.Pos{}
	note := func(topics []txn.Topic) {
		for _, t := range topics {
			for index, after := range t.After {
				stream := x.prefix.Stream(t.Name, index)
				if was, ok := x.unresolved[stream]; !ok || after.Less(was) {
					x.unresolved[stream] = after
				}
			}
		}
	}
	open, err := txn.LocateOpen(ctx, x.m.cat, &x.view.Heads)
	if err != nil {
		return err
	}
	for i := range open {
		note(open[i].Topics)
		x.unlisted = x.unlisted || open[i].MayLackPartitions
	}
	return txn.EachAbort(ctx, x.m.state, func(a txn.AbortRecord) error {
		note(a.Topics)
		return nil
	})
}

func (x *Measurement) countAll(ctx context.Context, page []*Backlog) error {
	if x.reads.Load() == 0 {
		x.began = time.Now()
	}
	var g errgroup.Group
	g.SetLimit(lagAtOnce)
	for _, b := range page {
		g.Go(func() error {
			for at := range b.Lags {
				b.Lags[at] = x.count(ctx, b, at)
			}
			b.spans = nil
			return context.Cause(ctx)
		})
	}
	return g.Wait()
}

// setAges uses arrival times, because producers choose the times in rows.
func (x *Measurement) setAges(ctx context.Context, page []*Backlog) error {
	now, err := x.m.cat.Now(ctx)
	if err != nil {
		return err
	}
	reloaded := map[segment.Chain]bool{}
	for _, b := range page {
		for at, lag := range b.Lags {
			arrived := now
			if lag.unpublished {
				arrived = now.Add(-x.m.lag.seenFor(b.Stream, Place{lag.oldest, -1}))
			} else if lag.oldest != (segment.Pos{}) {
				if arrived, err = x.m.arrivalOf(ctx, b.Stream, lag.oldest, reloaded); err != nil {
					return err
				}
				// That is when its segment was sealed. A measurement may have seen the row earlier.
				if seen, ok := x.m.lag.seen.get(seenKey{b.Stream, Place{lag.oldest, -1}}); ok {
					arrived = slices.MinFunc([]time.Time{arrived, now.Add(-time.Since(seen))}, time.Time.Compare)
				}
			}
			if !arrived.IsZero() && (lag.Records > 0 || !b.Tail.Failed) {
				lag.Seconds = new(float64(max(now.Sub(arrived).Milliseconds(), 0)) / 1000)
			}
			b.Lags[at] = lag
		}
	}
	return nil
}

// arrivalOf returns zero if the time is not recorded.
func (m *Manager) arrivalOf(ctx context.Context, stream string, row segment.Pos, reloaded map[segment.Chain]bool) (time.Time, error) {
	chain, err := m.chainOf(ctx, stream, row.Epoch)
	if err != nil {
		return time.Time{}, err
	}
	return m.arrivalIn(ctx, chain, row.Seq, reloaded)
}

func (m *Manager) arrivalIn(ctx context.Context, chain segment.Chain, seq segment.Seq, reloaded map[segment.Chain]bool) (_ time.Time, err error) {
	times, ok := m.lag.arrivals.get(chain)
	if !ok || times.timeOf(seq).IsZero() && !reloaded[chain] {
		if times, err = m.arrivalsOf(ctx, chain); err != nil {
			return time.Time{}, err
		}
		reloaded[chain] = true
		m.lag.arrivals.put(chain, times, 1)
	}
	return times.timeOf(seq), nil
}

// chainOf returns shard 0 for an epoch that does not exist.
func (m *Manager) chainOf(ctx context.Context, stream string, e segment.Epoch) (segment.Chain, error) {
	top, err := m.topology(ctx, e)
	if top == nil {
		return segment.Chain{Epoch: e}, err
	}
	return segment.Chain{Epoch: e, Shard: segment.ShardOf(stream, top.Shards)}, nil
}
