package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// PrefixRead selects the rows of all streams whose name starts with Prefix, within the caller's limits.
type PrefixRead struct {
	Prefix       string
	Since, Until time.Time // as in Range
	Limit        int       // 0 is no limit
	Filter       *Filter   // may be nil
	// Published omits the rows that only an owner has, instead of asking for them.
	Published bool
	// ByChunk gives even a short read the order of a long one: chunk by chunk, instead of append by append.
	ByChunk bool
}

// ReadPrefix yields the rows of many streams, shard by shard and epoch by epoch, so that each
// stream is in order. It includes every row that was acknowledged before it began, or ends with an
// error. If that is ErrUnpublished, only rows of owners that could not be asked are missing.
//
// A stream that is trimmed or deleted before its first row is yielded starts later or is omitted.
// After that row, a trim of rows that are still to come is an error. An open Kafka transaction
// ends only its own streams. A row's bytes are valid until the next row is requested.
func (s *Session) ReadPrefix(ctx context.Context, q PrefixRead) iter.Seq2[Row, error] {
	return s.prefixRows(ctx, q, func(r *prefixRead) error { return withPrefixAdvice(r.run(ctx)) })
}

func (s *Session) prefixRows(ctx context.Context, q PrefixRead, run func(*prefixRead) error) iter.Seq2[Row, error] {
	rights, err := s.rightsWithin(access.View, q.Prefix)
	if err != nil {
		return failed(err)
	}
	if err := streamops.CheckPrefix(q.Prefix); err != nil {
		return failed(err)
	}
	filter, limit := q.Filter, q.Limit
	if filter != nil {
		q.Limit = 0
	}
	rows := func(yield func(Row, error) bool) {
		r := &prefixRead{Session: s, q: q, allowed: rights.Streams, yield: yield, begun: map[string]*streamProgress{}}
		r.commits, r.held = commitFilter{broker: s.Broker}, map[string]bool{}
		r.times = coldload.Bounds{Since: q.Since, Until: q.Until}
		if err := run(r); err != nil && !r.done {
			yield(Row{}, err)
		}
	}
	if filter != nil {
		return s.filterRows(ctx, filter, limit, rows)
	}
	return rows
}

// prefixRead is one call of ReadPrefix. It is the selection.Streams of its scans.
type prefixRead struct {
	*Session
	q       PrefixRead
	allowed access.Prefixes
	times   coldload.Bounds
	yield   func(Row, error) bool
	rows    int
	done    bool // the caller wants no more rows

	lastEpoch segment.Epoch // no later one is read

	// begun has the streams with a yielded row.
	begun       map[string]*streamProgress
	latest      *streamProgress // of the last call of Advance, which saves most lookups
	skipped     []segment.Shard // whose owner could not be asked
	unreachable []string        // those owners

	ahead   *selection.Ahead // nil unless all chains are read to their ends
	resumer Resumer          // nil except in ResumePrefix

	// beforePlans is older than every plan in use, including one that an earlier scan prepared; see tagOf.
	beforePlans *txn.View

	commits commitFilter
	held    map[string]bool // the streams that have ended at an open transaction
	// relayed has each stream's last row from the chain's owner; see readOwner.
	relayed map[string]segment.Seq

	chain segment.Chain
	next  segment.Seq    // the first seq of chain that has not been yielded or passed
	token *segment.Token // of the chain's last yielded row, if a takeover can still lose it
}

type streamProgress struct {
	name      string
	at        segment.Pos // a trim up to here omits nothing
	published bool        // the catalog had the stream
}

// Has implements selection.Streams.
func (r *prefixRead) Has(stream string) bool {
	return strings.HasPrefix(stream, r.q.Prefix) && r.allowed.Has(stream) && !strings.HasPrefix(stream, "~")
}

// Each implements selection.Streams.
func (r *prefixRead) Each(ctx context.Context, f func(*catalog.Stream)) error {
	return r.eachWhile(ctx, func(st *catalog.Stream) bool {
		f(st)
		return true
	})
}

// eachWhile calls f for the selected streams until it returns false.
func (r *prefixRead) eachWhile(ctx context.Context, f func(*catalog.Stream) bool) error {
	more := true
	for _, prefix := range r.allowed.Within(r.q.Prefix) {
		err := streamops.EachStream(ctx, r.catalog, prefix, "", func(st *catalog.Stream) (bool, error) {
			more = !r.Has(st.Name) || f(st)
			return more, nil
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// Advance implements selection.Streams. A scan omits trimmed rows, which would leave a hole in a stream.
func (r *prefixRead) Advance(stream string, row segment.Pos, live segment.Seq) error {
	if r.latest == nil || r.latest.name != stream {
		r.latest = r.begun[stream]
	}
	liveFrom := segment.Pos{Epoch: row.Epoch, Seq: live}
	switch {
	case r.latest == nil:
		r.latest = &streamProgress{name: stream}
		r.begun[stream] = r.latest
	case live != 0 && r.latest.at.Less(liveFrom):
		return r.overtaken(&catalog.Stream{Name: stream, LiveFrom: liveFrom})
	}
	r.latest.at, r.latest.published = row.Next(), true
	return nil
}

func (r *prefixRead) overtaken(st *catalog.Stream) error {
	p, begun := r.begun[st.Name]
	if !begun || !p.at.Less(st.LiveFrom) {
		return nil
	}
	kind := coldload.ErrTrimmed
	if st.Deleted {
		kind = coldload.ErrDeleted
	}
	return fmt.Errorf("stream %q at %s: %w during the read; repeat the read", st.Name, p.at, kind)
}

func (r *prefixRead) run(ctx context.Context) error {
	if err := r.checkPrefixLosses(ctx, segment.Pos{}, segment.Pos{}, func(segment.Chain) bool { return true }); err != nil {
		return err
	}
	tops, err := r.catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	tops = slices.DeleteFunc(tops, func(t catalog.Topology) bool { return t.State == catalog.TopologyOpening })
	for i := range tops {
		r.lastEpoch = max(r.lastEpoch, tops[i].Epoch)
	}
	chains, err := r.catalog.Chains(ctx) // before the streams, so that an upload in between hides none
	if err != nil {
		return err
	}
	slices.SortFunc(chains, func(a, b catalog.ChainRow) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Shard, b.Shard))
	})
	if r.q.Limit == 0 {
		r.ahead, r.beforePlans = new(selection.Ahead), r.Outcomes().Cached()
		defer r.ahead.Close()
	}
	used, err := r.chainsInUse(ctx, tops)
	for i := 0; i < len(chains) && err == nil && !r.done; i++ {
		if row := &chains[i]; used[row.Chain] || !row.Closed {
			if top := catalog.EpochIn(tops, row.Epoch); top != nil {
				r.announce(chains[i+1:], used)
				err = r.readChain(ctx, row, top, used[row.Chain])
			}
		}
	}
	if err == nil && len(r.skipped) > 0 {
		err = ownersNeeded(r.skipped)
	}
	return err
}

// Ahead implements selection.Series.
func (r *prefixRead) Ahead() *selection.Ahead { return r.ahead }

// announce tells the current chain's scans which of the later chains to prepare.
func (r *prefixRead) announce(later []catalog.ChainRow, used map[segment.Chain]bool) {
	if r.ahead == nil {
		return
	}
	r.ahead.Next = selection.Range{}
	for i := range later {
		if c := &later[i]; used[c.Chain] && c.WatermarkSeq+1 < c.NextSeq {
			r.ahead.Next = selection.Range{Chain: c.Chain, From: c.WatermarkSeq + 1, To: c.NextSeq - 1, Streams: r}
			return
		}
	}
}

// chainsInUse returns the chains that may have published rows of the selected streams.
func (r *prefixRead) chainsInUse(ctx context.Context, tops []catalog.Topology) (map[segment.Chain]bool, error) {
	used := map[segment.Chain]bool{}
	chains := 0
	for i := range tops {
		chains += int(tops[i].Shards)
	}
	return used, r.eachWhile(ctx, func(st *catalog.Stream) bool {
		for i := range tops {
			if t := &tops[i]; st.LiveFrom.Epoch <= t.Epoch && t.Epoch <= st.Last.Epoch && !st.Last.Less(st.LiveFrom) {
				used[segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(st.Name, t.Shards)}] = true
			}
		}
		return len(used) < chains
	})
}

// readChain reads a chain, given its row from the start of the read.
func (r *prefixRead) readChain(ctx context.Context, start *catalog.ChainRow, top *catalog.Topology, used bool) error {
	now, err := r.catalog.Chain(ctx, start.Chain)
	if err != nil {
		return err
	}
	r.chain, r.next, r.token = start.Chain, now.WatermarkSeq+1, nil
	r.latest = nil
	r.relayed = map[string]segment.Seq{}
	if len(r.begunIn(top)) > 0 {
		r.next = start.WatermarkSeq + 1 // if rows have expired since, the scan fails
	}
	if !used {
		r.next = max(r.next, start.NextSeq)
	}
	if r.next < now.NextSeq {
		if err := r.readBucket(ctx, now.NextSeq-1); err != nil || r.done {
			return err
		}
		r.next = now.NextSeq
	}
	if !now.Closed {
		if err := r.readRecent(ctx); err != nil || r.done {
			return err
		}
	}
	return r.checkTrims(ctx, top)
}

// begunIn returns the begun streams that belong to the current chain.
func (r *prefixRead) begunIn(top *catalog.Topology) []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(r.begun)), func(name string) bool {
		return segment.ShardOf(name, top.Shards) != r.chain.Shard
	})
}

// checkTrims finds the streams whose last rows in the chain were omitted because of a trim.
func (r *prefixRead) checkTrims(ctx context.Context, top *catalog.Topology) error {
	names := r.begunIn(top)
	slices.Sort(names)
	for page := range slices.Chunk(names, catalog.MaxPage) {
		streams, err := r.catalog.FindStreams(ctx, page)
		found := make(map[string]bool, len(streams))
		for i := 0; i < len(streams) && err == nil; i++ {
			found[streams[i].Name], err = true, r.overtaken(&streams[i])
		}
		for _, name := range page {
			if p := r.begun[name]; err == nil && p.published && !found[name] { // its record was removed too
				err = r.overtaken(&catalog.Stream{Name: name, LiveFrom: p.at.Next(), Deleted: true})
			}
		}
		if err != nil {
			return err
		}
	}
	if top.Epoch == r.lastEpoch {
		for _, name := range names {
			delete(r.begun, name)
		}
	}
	return nil
}

// readBucket reads up to a seq, or with 0 all published and mirrored rows.
func (r *prefixRead) readBucket(ctx context.Context, to segment.Seq) error {
	b := r.times
	b.To.Seq, b.Streams = to, r
	if r.resumer != nil {
		b.Streams, b.PublishedOnly = r.resumer, true
	}
	from := &r.next
	if r.ahead != nil && to != 0 {
		r.ahead.Progress = &selection.Progress{Next: r.next, InOrderBytes: r.inOrderBytes()}
		defer func() { r.ahead.Progress = nil }()
		from = &r.ahead.Progress.Next
	}
	return r.deliverStored(ctx, Origin{}, func() iter.Seq2[coldload.ShardRow, error] {
		return r.reader.ScanWithin(ctx, r.chain, *from, b)
	})
}

// inOrderBytes keeps a short read in the order of its appends, which suits a person and costs little.
func (r *prefixRead) inOrderBytes() int64 {
	if r.q.ByChunk {
		return 0
	}
	return 4 << 20
}

// deliverStored delivers a scan from r.next, and restarts it if the filter requires that.
func (r *prefixRead) deliverStored(ctx context.Context, origin Origin, scan func() iter.Seq2[coldload.ShardRow, error]) error {
	for {
		if r.ahead == nil {
			r.beforePlans = r.Outcomes().Cached()
		}
		if err := r.deliver(ctx, origin, r.beforePlans, scan()); !errors.Is(err, errReread) {
			return err
		}
		if r.ahead != nil {
			r.ahead.Close()
			r.beforePlans = r.Outcomes().Cached()
		}
	}
}

// deliver yields the selected rows. It fails if they do not continue the history of the last one.
func (r *prefixRead) deliver(ctx context.Context, origin Origin, before *txn.View, rows iter.Seq2[coldload.ShardRow, error]) error {
	minTime, maxTime, shard := r.times.MinTime(), r.times.MaxTime(), r.chain.Shard
	var last segment.Token
	var stream string
	var selected bool // whether rows of stream are wanted
	var out Row       // reused, because copying a struct whose small fields were just set stalls the processor
	for row, err := range coldload.Checked(rows, r.token, func(tok segment.Token) error { return r.reader.CheckShard(ctx, shard, tok) }) {
		if err != nil {
			return err
		}
		r.next = row.Seq + 1
		if row.Stream != stream {
			stream, selected = row.Stream, r.Has(row.Stream) && !r.held[row.Stream]
		}
		relayed := len(r.relayed) > 0 && row.Seq <= r.relayed[stream]
		if !selected || relayed || row.Time < minTime || row.Time > maxTime {
			continue
		}
		outcome := txn.Committed
		if len(row.Txn) > 0 {
			outcome, err = r.commits.outcome(ctx, row.Stream, tagOf(&row, before))
		}
		if err != nil {
			r.next = row.Seq
			return err
		}
		term := cmp.Or(row.Term, origin.termIn(row.Epoch))
		if term != 0 {
			last, r.token = segment.Token{Epoch: row.Epoch, Term: term, Seq: row.Seq}, &last
		}
		if outcome == txn.Open {
			r.held[stream], selected = true, false
			r.stoppedAtOpen.Store(true)
			if r.resumer != nil {
				r.resumer.Undecided(row.Stream, row.Seq)
			}
		}
		if outcome != txn.Committed {
			continue
		}
		if term != 0 {
			if _, begun := r.begun[row.Stream]; !begun {
				r.begun[row.Stream] = &streamProgress{name: row.Stream, at: last.Pos()}
			}
		}
		r.rows++
		out.ShardRow = row
		if out.Term != term {
			out.Term = term
		}
		if r.done = !r.yield(out, nil) || r.rows == r.q.Limit; r.done {
			break
		}
	}
	return nil
}
