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
	"github.com/strandline/strandline/internal/chainread"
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
	return func(yield func(Row, error) bool) {
		r := &prefixRead{
			session: s, view: s.view(), catalog: s.catalog, q: q, allowed: rights.Streams, yield: yield,
			begun: map[string]*streamProgress{}, held: map[string]bool{},
		}
		if err := run(r); err != nil && !r.done {
			yield(Row{}, err)
		}
	}
}

// prefixRead is one call of ReadPrefix. It is the selection.Streams of its scans.
type prefixRead struct {
	session *Session
	view    *chainread.View
	catalog catalog.Catalog
	q       PrefixRead
	allowed access.Prefixes
	yield   func(Row, error) bool
	rows    int
	done    bool // the caller wants no more rows

	lastEpoch segment.Epoch // no later one is read

	// begun has the streams with a yielded row.
	begun         map[string]*streamProgress
	latest        *streamProgress // of the last call of Advance, which saves most lookups
	missingOwners chainread.MissingOwners

	ahead   *selection.Ahead // nil unless all chains are read to their ends
	resumer Resumer          // nil except in ResumePrefix

	// beforePlans is older than every plan in use, including one that an earlier scan prepared; see chainread.TagOf.
	beforePlans *txn.View

	held      map[string]bool        // the streams that have ended at an open transaction
	confirmed map[segment.Chain]bool // see chainread.Query.EndConfirmed

	chain segment.Chain
}

type streamProgress struct {
	name      string
	at        segment.Pos // a trim up to here omits nothing
	published bool        // the catalog had the stream
}

// Has implements selection.Streams.
func (r *prefixRead) Has(stream string) bool {
	return isUnder(stream, r.q.Prefix, r.allowed)
}

// isUnder reports whether a prefix selects a stream for a caller. It selects no reserved one.
func isUnder(stream, prefix string, allowed access.Prefixes) bool {
	return strings.HasPrefix(stream, prefix) && allowed.Has(stream) && !strings.HasPrefix(stream, "~")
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
	if err := r.view.CheckPrefixLosses(ctx, segment.Pos{}, segment.Pos{}, func(segment.Chain) bool { return true }); err != nil {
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
	if readsAll := r.q.Limit == 0 || r.q.Filter != nil; readsAll {
		r.ahead, r.beforePlans = new(selection.Ahead), r.view.Outcomes.Cached()
		defer r.ahead.Close()
		r.confirmEnds(ctx, chains)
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
	return cmp.Or(err, r.missingOwners.Err())
}

// confirmEnds saves each chain's read the wait for its own probe. A chain that fails is probed again in its turn.
func (r *prefixRead) confirmEnds(ctx context.Context, chains []catalog.ChainRow) {
	others := slices.DeleteFunc(slices.Clone(chains), func(row catalog.ChainRow) bool { return r.session.Owns(row.Chain) })
	r.confirmed = map[segment.Chain]bool{}
	for i, err := range r.view.ConfirmEnds(ctx, others, nil) {
		r.confirmed[others[i].Chain] = err == nil
	}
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
	r.chain, r.latest = start.Chain, nil
	next := now.WatermarkSeq + 1
	if len(r.begunIn(top)) > 0 {
		next = start.WatermarkSeq + 1 // if rows have expired since, the scan fails
	}
	if !used {
		next = max(next, start.NextSeq)
	}
	if next < now.NextSeq {
		if err := r.readPublished(ctx, next, now.NextSeq-1); err != nil || r.done {
			return err
		}
	}
	if !now.Closed {
		if err := r.readRecent(ctx, max(next, now.NextSeq)); err != nil || r.done {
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

// query selects the current chain's rows from a seq on.
func (r *prefixRead) query(from segment.Seq) chainread.Query {
	return chainread.Query{
		Chain: r.chain, OnOpen: r.hold, EndConfirmed: r.confirmed[r.chain],
		Range: Range{From: segment.Pos{Epoch: r.chain.Epoch, Seq: from}, Since: r.q.Since, Until: r.q.Until, Filter: r.q.Filter, Published: r.q.Published},
		Prefix: &chainread.Prefix{
			Name: r.q.Prefix, Has: func(stream string) bool { return r.Has(stream) && !r.held[stream] },
			Scan: r, PublishedRead: true, Unreachable: r.missingOwners.Unreachable,
		},
	}
}

// readPublished scans the bucket. Both seqs are inclusive.
func (r *prefixRead) readPublished(ctx context.Context, from, to segment.Seq) error {
	q := r.query(from)
	q.To, q.Published = segment.Pos{Epoch: r.chain.Epoch, Seq: to}, true
	if r.resumer != nil {
		q.Prefix.Scan, q.NoMirror = r.resumer, true
	}
	if r.ahead == nil {
		return r.view.NewRead(q).Run(ctx, r.deliver)
	}
	r.ahead.Progress = &selection.Progress{Next: from, InOrderBytes: r.inOrderBytes()}
	defer func() { r.ahead.Progress = nil }()
	for {
		q.From.Seq, q.Prefix.BeforePlans = r.ahead.Progress.Next, r.beforePlans
		if err := r.view.NewRead(q).Run(ctx, r.deliver); !errors.Is(err, chainread.ErrReread) {
			return err
		}
		r.ahead.Close()
		r.beforePlans = r.view.Outcomes.Cached()
	}
}

// readRecent reads the rest of an open chain. If its owner cannot be asked, the other chains are still read.
func (r *prefixRead) readRecent(ctx context.Context, from segment.Seq) error {
	return r.missingOwners.Note(r.view.NewRead(r.query(from)).Run(ctx, r.deliver))
}

// hold ends a stream at an open transaction.
func (r *prefixRead) hold(open chainread.OpenTransaction) {
	r.session.noteOpen(open)
	if open.Stream == "" { // an owner has ended it
		return
	}
	r.held[open.Stream] = true
	if r.resumer != nil {
		r.resumer.Undecided(open.Stream, open.At.Seq)
	}
}

func (r *prefixRead) deliver(row *Row) bool {
	if row.Term != 0 && r.begun[row.Stream] == nil { // Advance gets only published rows
		r.begun[row.Stream] = &streamProgress{name: row.Stream, at: row.Token().Pos()}
	}
	r.rows++
	r.done = !r.yield(*row, nil) || r.rows == r.q.Limit
	return !r.done
}

// inOrderBytes keeps a short read in the order of its appends, which suits a person and costs little.
func (r *prefixRead) inOrderBytes() int64 {
	if r.q.ByChunk {
		return 0
	}
	return 4 << 20
}
