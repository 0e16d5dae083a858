package exportsource

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/segment"
)

// run is one call of Read.
type run struct {
	frames           *coldload.Reader
	indexed          bool
	limited          bool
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

	chains        []*chainRead // by epoch and shard
	listing       *table       // the selected streams of all parts, because a reshard moves streams between parts
	owned         int          // how many of them the part reads in any epoch
	hasPartitions bool
	gone          map[string]segment.Pos // see findForgotten
	undecided     map[string]bool
	done, total   uint64 // done includes all of the current chain
	packEvery     int
	refused       bool // the handler did not accept a loss or stale rows

	horizon     forgotten.Horizon
	undeletes   forgotten.NameLog
	purges      forgotten.Purges // as of the listing
	laterPurges forgotten.Purges // as of the latest loss
	restored    []Stale
	erased      erasureMark

	ahead       selection.Ahead
	beforePlans *txn.View
}

// begin reads the chains before the streams, so that the listing has every stream with a row to read.
func (s *Source) begin(ctx context.Context, q Query, c *Cursor) (*run, error) {
	times := coldload.Bounds{Since: q.Since, Until: q.Until}
	r := &run{
		frames: s.frames, indexed: s.indexed, limited: s.limited, asOf: cmp.Or(s.asOf, time.Now().UTC()), catalog: s.catalog, query: q, cursor: c, minTime: times.MinTime(), maxTime: times.MaxTime(),
		undecided: map[string]bool{}, packEvery: s.packEvery,
	}
	rows, err := s.catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	tops, err := s.catalog.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	r.session, err = s.session(tops, readBytes)
	if err != nil {
		return nil, err
	}
	if err := r.resolveTopic(ctx); err != nil {
		return nil, err
	}
	if err := r.loadTopic(ctx); err != nil {
		return nil, err
	}
	r.noteRestore(rows, tops)
	if err := r.addChains(rows, tops); err != nil {
		return nil, err
	}
	for _, c := range r.chains {
		if err := r.session.CheckChainLosses(ctx, c.row.Chain, c.at.Next); err != nil {
			return nil, err
		}
	}
	// An undelete has an existing stream, which the listing then includes. A purge removes its stream
	// after it is recorded, so the records explain each purged stream that the listing lacks.
	r.undeletes, err = forgotten.LoadUndeletes(ctx, r.catalog)
	if err != nil {
		return nil, err
	}
	if err := r.listStreams(ctx); err != nil {
		return nil, err
	}
	if r.listing.len() >= manyStreams {
		if r.session, err = s.session(tops, reducedReadBytes); err != nil {
			return nil, err
		}
	}
	r.purges, err = forgotten.LoadPurges(ctx, r.catalog)
	r.laterPurges = r.purges
	return r, err
}

func (r *run) resolveTopic(ctx context.Context) (err error) {
	name := r.query.Topic
	r.topics, err = topic.LoadPrefix(ctx, r.catalog)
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
	exists, err := topic.Exists(ctx, r.catalog, name)
	if err != nil || exists {
		return err
	}
	live, err := r.catalog.LiveStreams(ctx, r.query.Prefix, "", 1)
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
		// A restore by release 0.6.0 closes a chain early, and uses the positions of the following epochs again.
		if row.Closed && row.NextSeq < c.Listed {
			return fmt.Errorf("%w: shard %d of epoch %d ends at row %d, but the export has seen row %d; after a restore, export to a new destination",
				ErrDiverged, row.Shard, row.Epoch, row.NextSeq-1, c.Listed-1)
		}
		c.rewrite(func(_ string, p *position) bool {
			p.postponed = 0
			return true
		})
		c.packEvery = r.packEvery
		r.chains = append(r.chains, &chainRead{run: r, at: c, row: row, shards: top.Shards, end: row.NextSeq, members: &table{}})
	}
	return nil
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
