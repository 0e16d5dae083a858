package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/internal/storage/selection"
	"github.com/strandline/strandline/internal/storage/streambatch"
	"github.com/strandline/strandline/segment"
)

// run is one call of Read.
type run struct {
	frames           *coldload.Reader
	indexed          bool
	asOf             time.Time // the moment that the source shows
	catalog          catalog.Catalog
	session          *broker.Session
	query            Query
	minTime, maxTime int64 // inclusive
	topics           topic.Prefix
	cursor           *Cursor
	handler          Handler
	topic            topicState
	outcomes         *txn.View // nil for plain streams

	chains      []*chainRead               // by epoch and shard
	streams     map[string]*catalog.Stream // the selected ones of all parts, because a reshard moves streams between parts
	gone        map[string]segment.Pos     // see forgottenAmong
	undecided   map[string]bool
	done, total uint64 // done includes all of the current chain

	ahead       selection.Ahead
	beforePlans *txn.View
}

// begin reads the chains before the streams, so that the listing has every stream with a row to read.
func (s *Source) begin(ctx context.Context, q Query, c *Cursor) (*run, error) {
	times := coldload.Bounds{Since: q.Since, Until: q.Until}
	r := &run{
		frames: s.frames, indexed: s.indexed, asOf: cmp.Or(s.asOf, time.Now().UTC()), catalog: s.catalog, query: q, cursor: c, minTime: times.MinTime(), maxTime: times.MaxTime(),
		streams: map[string]*catalog.Stream{}, undecided: map[string]bool{},
	}
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	tops, err := s.catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	if len(tops) == 0 {
		return nil, fmt.Errorf("%w: the deployment has no shards; check --catalog", catalog.ErrNotFound)
	}
	s.broker.Serve(nil, tops[len(tops)-1])
	r.session = s.broker.As(broker.Caller{})
	if err := r.resolveTopic(ctx); err != nil {
		return nil, err
	}
	if err := r.loadTopic(ctx); err != nil {
		return nil, err
	}
	if err := r.addChains(rows, tops); err != nil {
		return nil, err
	}
	for _, c := range r.chains {
		if err := r.session.CheckChainLosses(ctx, c.row.Chain, c.at.Next); err != nil {
			return nil, err
		}
	}
	return r, r.listStreams(ctx)
}

func (r *run) resolveTopic(ctx context.Context) (err error) {
	state, name := catalog.StateOf(r.catalog), r.query.Topic
	r.topics, err = topic.LoadPrefix(ctx, state)
	if err != nil || name == "" {
		return err
	}
	if err := r.topics.CheckName(name); err != nil {
		return err
	}
	r.query.Prefix = r.topics.Streams(name)
	if len(r.cursor.Chains) > 0 { // a topic that was deleted since then may have lost rows
		return nil
	}
	exists, err := topic.Exists(ctx, state, name)
	if err != nil || exists {
		return err
	}
	live, err := streambatch.LiveStreams(ctx, r.catalog, r.query.Prefix, "", 1)
	if err == nil && (len(live) == 0 || r.topics == "") {
		return fmt.Errorf("%q: %w; see strandline topics list", name, ErrNoTopic)
	}
	return err
}

func (r *run) addChains(rows []catalog.ChainRow, tops []catalog.Topology) error {
	saved := map[segment.Chain]*chainCursor{}
	for _, c := range r.cursor.Chains {
		saved[c.chain()] = c
	}
	slices.SortFunc(rows, func(a, b catalog.ChainRow) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Shard, b.Shard))
	})
	for _, row := range rows {
		top := catalog.EpochIn(tops, row.Epoch)
		if top == nil || top.State == catalog.TopologyOpening {
			continue
		}
		c := saved[row.Chain]
		if c == nil {
			c = &chainCursor{Epoch: row.Epoch, Shard: row.Shard, Next: 1, Listed: 1}
			r.cursor.Chains = append(r.cursor.Chains, c)
		}
		// A restore closes a chain early, and uses the positions of the following epochs again.
		if row.Closed && row.NextSeq < c.Listed {
			return fmt.Errorf("%w: shard %d of epoch %d ends at row %d, but the export has seen row %d; after a restore, export to a new destination",
				ErrDiverged, row.Shard, row.Epoch, row.NextSeq-1, c.Listed-1)
		}
		for _, p := range c.Streams {
			p.postponed = 0
		}
		r.chains = append(r.chains, &chainRead{run: r, at: c, row: row, shards: top.Shards, end: row.NextSeq})
	}
	return nil
}

func (r *run) listStreams(ctx context.Context) error {
	var names []string
	err := streamops.EachStream(ctx, r.catalog, r.query.Prefix, "", func(st *catalog.Stream) (bool, error) {
		if r.selects(st.Name) {
			st = new(*st)
			if seen := r.cursor.Known[st.Name]; st.Last.Less(seen) { // a rebuild does not find expired rows
				st.Last = seen
			}
			r.streams[st.Name] = st
			names = append(names, st.Name)
		}
		return true, nil
	})
	byChain := map[segment.Chain][]string{}
	for i, c := range r.chains {
		if i == 0 || r.chains[i-1].row.Epoch != c.row.Epoch {
			for _, name := range names {
				chain := segment.Chain{Epoch: c.row.Epoch, Shard: segment.ShardOf(name, c.shards)}
				byChain[chain] = append(byChain[chain], name)
			}
		}
		c.keepOwned(byChain[c.row.Chain])
	}
	return err
}

// countOwned returns how many streams the part reads in any epoch.
func (r *run) countOwned() int {
	owned := map[string]bool{}
	for _, c := range r.chains {
		maps.Copy(owned, c.owned)
	}
	return len(owned)
}

// selects takes a name that has the query's prefix.
func (r *run) selects(name string) bool {
	return !strings.HasPrefix(name, "~") && (r.query.Topic == "" || r.topics.Has(name))
}

// recordListing moves the cursor past the removed rows, and remembers the streams.
func (r *run) recordListing() {
	known := make(map[string]segment.Pos, len(r.streams))
	for _, c := range r.chains {
		c.skipRemoved(c.names)
		c.at.Listed = max(c.at.Listed, c.end)
		for name, p := range c.at.Streams {
			if last, ok := r.cursor.Known[name]; ok && len(p.Passes) > 0 {
				known[name] = last // a read with a later Until may have to report it
			}
		}
	}
	for name, st := range r.streams {
		_, postponed := known[name]
		_, recreated := r.gone[name]
		if postponed && recreated {
			continue
		}
		known[name] = st.Last
	}
	r.cursor.Known = known
}

func (r *run) readChains(ctx context.Context) error {
	sizes := make([]uint64, len(r.chains))
	for i, c := range r.chains {
		sizes[i] = uint64(c.end - c.start())
		r.total += sizes[i]
	}
	r.beforePlans = r.session.Outcomes().Cached()
	defer r.ahead.Close()
	for i, c := range r.chains {
		r.done += sizes[i]
		r.announce(r.chains[i+1:], sizes[i+1:])
		if err := c.read(ctx); err != nil {
			return err
		}
		c.progress(c.end)
	}
	r.noteCaughtUp()
	return nil
}
