package erasesearch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

const (
	// chainLanes is how many chains are searched at once. Each can hold 50 MiB of refs and footers.
	chainLanes = 2
	// streamLanes share one stream, because matching takes longer than reading.
	streamLanes = 4
	// minPartSeqs keeps a short stream in one part.
	minPartSeqs = 1 << 14
	// readAheadBytes is divided among the lanes. It also bounds the refs that a scan holds.
	readAheadBytes = 32 << 20
)

// rowSearch is one call of Find.
type rowSearch struct {
	*selectedStreams
	cat    catalog.Catalog
	view   *chainread.View
	lanes  []*searchLane
	values []ValueCount // the lanes add atomically
}

// searchLane is the state of one goroutine.
type searchLane struct {
	*rowSearch
	match     Match // nil with only positions
	findings  Findings
	damagedTo map[segment.Chain]segment.Seq // see erasure.Search
}

func (l *searchLane) addDamage(u Unchecked) { l.addDamageIn(l.chainOf(u.Stream, u.Last.Epoch), u) }

func (l *searchLane) addDamageIn(c segment.Chain, u Unchecked) {
	l.findings.AddUnchecked(u)
	l.damagedTo[c] = max(l.damagedTo[c], u.Last.Seq)
}

// newRowSearch uses a reader of its own, so that the search neither exceeds its memory nor fills a server's caches.
func (x *Searcher) newRowSearch(sel *selectedStreams) (*rowSearch, error) {
	lanes := chainLanes
	if len(sel.streams) == 1 {
		lanes = streamLanes
	}
	reader, err := coldload.New(x.cat, x.classes, coldload.Config{MemoryBytes: readAheadBytes / int64(lanes), Erasures: x.erasures, CallerConfirmsEnd: true})
	if err != nil {
		return nil, err
	}
	view := &chainread.View{Reader: &chainread.Reader{Catalog: x.cat, Bucket: reader}} // published, raw rows need no more
	s := &rowSearch{selectedStreams: sel, cat: x.cat, view: view, values: make([]ValueCount, sel.query.Values)}
	for range lanes {
		l := &searchLane{rowSearch: s, damagedTo: map[segment.Chain]segment.Seq{}}
		if sel.query.NewMatch != nil {
			l.match = sel.query.NewMatch()
		}
		s.lanes = append(s.lanes, l)
	}
	return s, nil
}

// inLanes gives each lane a fixed share of the items, so that a simulated search is repeatable.
func inLanes[T any](ctx context.Context, s *rowSearch, items []T, work func(*searchLane, context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for n, l := range s.lanes[:min(len(s.lanes), len(items))] {
		ctx := wakeup.Of(ctx).Start(ctx, "search "+strconv.Itoa(n))
		g.Go(func() error {
			for i := n; i < len(items); i += len(s.lanes) {
				if err := work(l, ctx, items[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// findMatches goes epoch by epoch, so that each stream is read in order.
func (s *rowSearch) findMatches(ctx context.Context) error {
	if s.query.NewMatch == nil {
		return inLanes(ctx, s, s.streams, (*searchLane).searchGiven)
	}
	if len(s.streams) == 1 {
		return s.searchInParts(ctx, s.streams[0])
	}
	for i := range s.epochs {
		if err := inLanes(ctx, s, s.scansIn(s.epochs[i].Epoch), (*searchLane).searchChain); err != nil {
			return err
		}
	}
	return nil
}

// searchInParts divides a stream's last epoch evenly. The first part also has the earlier epochs.
func (s *rowSearch) searchInParts(ctx context.Context, st *searchedStream) error {
	plan, err := s.cat.Plan(ctx, catalog.PlanRequest{Stream: st.Name, From: segment.Pos{Epoch: st.Last.Epoch, Seq: 1}, Limit: 1})
	if err != nil {
		return err
	}
	first := st.Last.Seq
	if len(plan.Refs) > 0 && plan.Refs[0].Epoch == st.Last.Epoch {
		first = min(first, plan.Refs[0].First)
	}
	size := (st.Last.Seq - first) / streamLanes
	if size < minPartSeqs || st.given != nil {
		return s.lanes[0].searchStream(ctx, st, st.Last)
	}
	parts := make([]*searchedStream, streamLanes)
	for i := range parts {
		parts[i] = &searchedStream{Stream: st.Stream, topic: st.topic}
		if i > 0 {
			parts[i-1].Last.Seq = first + segment.Seq(i)*size
			parts[i].next = parts[i-1].Last.Next()
		}
	}
	err = inLanes(ctx, s, parts, func(l *searchLane, ctx context.Context, part *searchedStream) error {
		return l.searchStream(ctx, part, part.Last)
	})
	for _, part := range parts {
		st.matched = *st.matched.with(&part.matched)
		st.uncertain = *st.uncertain.with(&part.uncertain)
	}
	return err
}

// searchGiven reads only as much of a stream as can have the given rows.
func (l *searchLane) searchGiven(ctx context.Context, st *searchedStream) error {
	if st.given == nil {
		return nil
	}
	to := st.Last
	if given := st.given.positions; len(given) > 0 {
		st.next, to = given[0], segment.Earlier(to, given[len(given)-1])
	}
	return l.searchStream(ctx, st, to)
}

func (l *searchLane) searchStream(ctx context.Context, st *searchedStream, to segment.Pos) error {
	read := streamRange{stream: st.Name, from: st.next, to: to, damaged: l.addDamage}
	if l.match == nil {
		return l.readStream(ctx, read, func(row *chainread.Row) bool {
			l.findings.Searched++
			l.record(st, row, &Verdict{})
			return !st.given.done()
		})
	}
	return l.readStream(ctx, read, func(row *chainread.Row) bool {
		l.test(st, row)
		return true
	})
}

// test must get a stream's rows in order, each once. It runs for every row, and most match nothing.
func (l *searchLane) test(st *searchedStream, row *chainread.Row) {
	l.findings.Searched++
	if v := l.match(&row.Row, st.isPartition()); !v.isEmpty() || st.given != nil {
		l.record(st, row, &v)
	}
}

func (l *searchLane) record(st *searchedStream, row *chainread.Row, v *Verdict) {
	l.countValues(v)
	at := row.Pos()
	isGiven := st.given != nil && st.given.has(at, &row.Row)
	switch {
	case isGiven || v.Matches:
		st.matched.add(at)
	case v.Doubt != "":
		st.uncertain.add(at)
		l.findings.AddUnchecked(Unchecked{Stream: st.Name, First: at, Last: at, Rows: 1, Reason: v.Doubt})
		l.findings.Uncertain++
		if v.Opaque {
			l.findings.Opaque++
		}
	}
}

func (s *rowSearch) countValues(v *Verdict) {
	for _, value := range v.Values {
		atomic.AddUint64(&s.values[value].Rows, 1)
	}
	for _, value := range v.Names {
		atomic.AddUint64(&s.values[value].Names, 1)
	}
}

// chainScan is the selection.Series of one chain.
type chainScan struct {
	chain   catalog.ChainRow
	streams []*searchedStream
	byName  map[string]*searchedStream
	ahead   selection.Ahead
}

// scansIn returns a scan for each chain of an epoch that can have live rows of the selected streams.
func (s *rowSearch) scansIn(epoch segment.Epoch) []*chainScan {
	scans := map[segment.Chain]*chainScan{}
	for _, st := range s.streams {
		row := s.chains[s.chainOf(st.Name, epoch)]
		spansEpoch := st.LiveFrom.Epoch <= epoch && epoch <= st.Last.Epoch && !st.Last.Less(st.LiveFrom)
		if hasRows := row.WatermarkSeq+1 < row.NextSeq; !spansEpoch || !hasRows {
			continue
		}
		if scans[row.Chain] == nil {
			scans[row.Chain] = &chainScan{chain: row, byName: s.byName}
		}
		scans[row.Chain].streams = append(scans[row.Chain].streams, st)
	}
	return slices.SortedFunc(maps.Values(scans), func(a, b *chainScan) int { return cmp.Compare(a.chain.Shard, b.chain.Shard) })
}

func (c *chainScan) Has(stream string) bool { return c.byName[stream] != nil }

func (c *chainScan) Each(_ context.Context, f func(*catalog.Stream)) error {
	for _, st := range c.streams {
		f(&st.Stream)
	}
	return nil
}

// Advance accepts every trim, because the receipt covers deleted rows too.
func (c *chainScan) Advance(string, segment.Pos, segment.Seq) error { return nil }

func (c *chainScan) Ahead() *selection.Ahead { return &c.ahead }

// searchChain continues stream by stream after damage, which only a read of one stream can pass.
func (l *searchLane) searchChain(ctx context.Context, c *chainScan) error {
	err := l.scanChain(ctx, c)
	if !isDamage(err) {
		return err
	}
	start, end := segment.Pos{Epoch: c.chain.Epoch, Seq: 1}, segment.Pos{Epoch: c.chain.Epoch, Seq: c.chain.NextSeq - 1}
	for _, st := range c.streams {
		st.next = segment.Later(st.next, start)
		if err := l.searchStream(ctx, st, segment.Earlier(end, st.Last)); err != nil {
			return err
		}
	}
	return nil
}

func (l *searchLane) scanChain(ctx context.Context, c *chainScan) error {
	q := chainQuery(c.chain.Chain, c.chain.WatermarkSeq+1, c.chain.NextSeq-1)
	q.Prefix = &chainread.Prefix{Scan: c}
	c.ahead = selection.Ahead{Progress: &selection.Progress{Next: q.From.Seq}}
	defer func() {
		c.ahead.Close()
		c.ahead = selection.Ahead{} // frees its buffers
	}()
	var st *searchedStream
	_, err := l.run(ctx, q, func(row *chainread.Row) bool {
		if st == nil || st.Name != row.Stream {
			st = l.byName[row.Stream]
		}
		if st != nil {
			st.next = row.Pos().Next() // for searchChain
			l.test(st, row)
		}
		return true
	})
	return err
}
