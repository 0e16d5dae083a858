package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// A partition's last stable offset is the first offset of its oldest open transaction. The log knows
// it for the rows that this writer has appended. Earlier rows are searched from each transaction's lower bound.
// The log forgets transactions that end, so all rows count as earlier once a failover has reopened one.

// earlierBegins is what a partition knows besides topic.Begins.
type earlierBegins struct {
	listed beginsKey              // for which sought was listed
	last   segment.Pos            // the last row to search
	sought map[uint64]segment.Pos // transactions that may have a row after that position
	found  []topic.Begin
	search *endSearch
}

type beginsKey struct {
	since    segment.Pos // as in a partitionView
	reopened int         // as in a txn.View
}

// stability is the open transactions among a view's rows.
type stability struct {
	offset int64         // the last stable one
	open   []topic.Begin // by offset; a transaction can repeat
	search *endSearch    // unless it is nil, there may be earlier ones
}

// outcomeQueries is how a request asks the catalog about transactions.
type outcomeQueries interface {
	listOpen(context.Context, broker.Log) error
	// refresh updates the broker's cached outcomes.
	refresh(context.Context) error
}

// stabilityOf makes no query unless a transaction seems open, or the shard is new to the writer.
func (s *Service) stabilityOf(ctx context.Context, p *partition, v *partitionView, q outcomeQueries) (stability, error) {
	st, e := stability{offset: v.end.Next}, &p.earlier
	key := beginsKey{v.since, s.broker.Outcomes().Cached().Reopened}
	p.mu.Lock()
	if e.listed != key {
		p.mu.Unlock()
		if err := q.listOpen(ctx, p.log); err != nil {
			return st, err
		}
		last := v.since
		if key.reopened > 0 {
			last = segment.Later(last, v.end.Last)
		}
		if p.mu.Lock(); e.listed != key {
			e.listed, e.last, e.sought = key, last, s.transactions.before(p, last)
		}
	}
	none := len(v.begins)+len(e.sought)+len(e.found) == 0
	if p.mu.Unlock(); none {
		return st, nil
	}
	p.transactional.Store(true)
	err, first := q.refresh(ctx), p.knownFirst().offset
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(e.sought, func(n uint64, _ segment.Pos) bool { return s.ended(n) })
	e.found = slices.DeleteFunc(e.found, func(b topic.Begin) bool { return s.ended(b.Transaction) })
	st.open = slices.DeleteFunc(slices.Concat(e.found, v.begins), func(b topic.Begin) bool { return b.Offset >= v.end.Next || s.ended(b.Transaction) })
	if slices.SortFunc(st.open, func(a, b topic.Begin) int { return cmp.Compare(a.Offset, b.Offset) }); len(st.open) > 0 {
		st.offset = min(max(st.open[0].Offset, first), v.end.Next)
	}
	if len(e.sought) > 0 {
		if st.search = s.searchBegins(ctx, p); err == nil && wakeup.Closed(st.search.done) {
			err = st.search.err
		}
	}
	return st, err
}

// searchBegins returns the search that is running or has just failed, or else starts one. p.mu is held.
func (s *Service) searchBegins(ctx context.Context, p *partition) *endSearch {
	if old := p.earlier.search; old != nil && (!wakeup.Closed(old.done) || old.err != nil && time.Since(old.began) < topicsPoll) {
		return old
	}
	search := &endSearch{began: time.Now(), done: make(chan struct{})}
	go func(ctx context.Context) {
		defer s.detached.announceFinish()
		defer close(search.done)
		defer confinePanic(&search.err)
		if wakeup.Yield(ctx); s.beginSearches.Acquire(s.running, 1) != nil {
			search.err = broker.ErrStopping
			return
		}
		defer s.beginSearches.Release(1)
		ctx, cancel := context.WithTimeout(ctx, s.broker.Delays().ForBoth(readTime))
		defer cancel()
		defer context.AfterFunc(s.running, cancel)()
		wakeup.Yield(ctx)
		if err := p.unlessLost(readKey{lookup: true, at: firstUnstable}, func() error { return s.findBegins(ctx, p) }); err != nil {
			// Even lost rows are no reason to stop a consumer here: the search is needless once the transaction ends.
			search.err = fmt.Errorf("%w: cannot find where an open transaction begins in stream %q; retry, or abort it: %s", broker.ErrBusy, p.stream, err.Error())
		}
	}(wakeup.Of(ctx).Start(dbsession.Detach(ctx), "begins "+p.stream))
	p.earlier.search = search
	return search
}

// firstUnstable is the readKey of findBegins.
const firstUnstable = LargestTime - 1

// boundUnlisted replaces the lower bounds that a failover may have lost, so that no search reads a partition's whole history.
func (s *Service) boundUnlisted(ctx context.Context, p *partition, sought map[uint64]segment.Pos) error {
	var unlisted []txn.Producer
	for n := range sought {
		t := s.transactions.get(txn.Number(n))
		if !t.Exists() && s.ended(n) { // its zero bound would remain
			delete(sought, n)
		} else if _, listed := t.Includes(p.record.Load().ID, p.index); !listed && t.MayLackPartitions {
			unlisted = append(unlisted, t)
		}
	}
	bound, _, err := s.broker.Parts().Streams.UnlistedBound(ctx, p.stream, unlisted)
	if err != nil {
		return err
	}
	for i := range unlisted {
		n := uint64(unlisted[i].Number)
		sought[n] = segment.Later(sought[n], bound)
	}
	return nil
}

// findBegins keeps its progress after an error.
func (s *Service) findBegins(ctx context.Context, p *partition) (err error) {
	e := &p.earlier
	p.mu.Lock()
	listed, last, sought := e.listed, e.last, maps.Clone(e.sought)
	p.mu.Unlock()
	if err := s.boundUnlisted(ctx, p, sought); err != nil || len(sought) == 0 {
		return err
	}
	rows, after := p.log.View(p.stream, last), slices.MinFunc(slices.Collect(maps.Values(sought)), segment.Pos.Compare)
	scan := func(from segment.Pos) error {
		if last.Less(from) {
			return nil
		}
		for row, err := range rows.Rows(ctx, from, coldload.Bounds{}) {
			if err != nil {
				return err
			}
			after = row.Pos()
			if _, ok := sought[records.TransactionIn(row.Txn)]; ok {
				rec, _ := topic.FromRow(row.Row)
				p.noteBegin(&rec)
				if delete(sought, rec.Transaction); len(sought) == 0 {
					break
				}
			}
		}
		return nil
	}
	if err = scan(bookmarkAtEnd(topic.End{Last: after}).pos); overtaken(err) {
		err = scan(segment.Pos{})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case e.listed != listed:
	case err == nil || chainread.IsAbsent(err):
		e.sought, err = nil, nil
	default:
		for n := range sought {
			sought[n] = after
		}
		e.sought = sought
	}
	return err
}

// noteBegin records a row of an open transaction that the log does not list.
func (p *partition) noteBegin(r *topic.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := (topic.Begin{Transaction: r.Transaction, Offset: r.Offset}); !slices.Contains(p.earlier.found, b) {
		p.earlier.found = append(p.earlier.found, b)
	}
}

// freshOutcomes shows a request every transaction's end that preceded it. Its goroutines share it.
type freshOutcomes struct {
	*Service
	read atomic.Bool
}

func (o *freshOutcomes) refresh(ctx context.Context) error {
	if o.read.Load() {
		return nil
	}
	_, err := o.broker.Outcomes().Refresh(ctx)
	o.read.CompareAndSwap(false, err == nil)
	return err
}

// awaitStability returns a result without a search.
func (o *freshOutcomes) awaitStability(ctx context.Context, p *partition) (stability, error) {
	if o.broker.Outcomes().Cached().Used() { // a failover may have reopened a transaction
		if _, err := o.broker.Outcomes().Recent(ctx, outcomeAge); err != nil {
			return stability{}, err
		}
	}
	for {
		v, err := p.view(ctx)
		if err != nil {
			return stability{}, err
		}
		st, err := o.stabilityOf(ctx, p, &v, o)
		if err != nil || st.search == nil {
			return st, err
		}
		if awaitDone(ctx, st.search.done, outcomeAge); ctx.Err() != nil {
			return st, context.Cause(ctx)
		} else if wakeup.Closed(st.search.done) && st.search.err != nil {
			return st, st.search.err
		}
	}
}
