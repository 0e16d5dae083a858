package auditor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/cleaner"
	"github.com/strandline/strandline/internal/state/cleaned"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/txn"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

const cleanDuty = string(cleaned.Duty)

// cleaningSettler is the part of *settle.Settler that cleans compacted topics.
type cleaningSettler interface {
	drainer
	Clean(context.Context, cleaned.Batch) (settle.Report, error)
}

// cleaningMemory is what the duty keeps between its passes, which never overlap. It only saves work.
type cleaningMemory struct {
	list       topic.CompactedList
	topicIDs   map[string]bool             // when the records of other topics were last deleted
	partitions map[string]*partitionMemory // by the key of the record
	drained    map[segment.Chain]time.Time // where settling is off
	outcomes   *txn.Outcomes
	aborts     abortMemory
}

// cleanPass is one pass of the duty.
type cleanPass struct {
	*Auditor
	settler  cleaningSettler
	state    catalog.StateStore
	session  catalog.Session
	settings catalog.Settings
	epochs   []catalog.Topology
	chains   map[segment.Chain]*catalog.ChainRow
	drained  map[segment.Chain]bool
	outcomes cleaner.Outcomes
	totals   cleaned.Totals
	worked   int
}

// runClean checks the partitions of compacted topics, shard by shard, and cleans those that are due.
// It then continues the removal of aborted rows.
func (a *Auditor) runClean(ctx context.Context) (int, error) {
	settler, ok := a.Settler.(cleaningSettler)
	if !ok || !a.cfg.DryRun && a.restsFrom(&a.cleanedAt, a.cfg.CleanEvery) {
		return 0, nil
	}
	c := &cleanPass{Auditor: a, settler: settler, state: statetable.Writable(a.Catalog), drained: map[segment.Chain]bool{}}
	err := c.run(ctx)
	if errors.Is(err, errHeld) {
		return c.worked, nil // the guard has reported it
	} else if err != nil {
		a.lookAgain(&a.cleanedAt)
	}
	return c.worked, err
}

func (c *cleanPass) run(ctx context.Context) error {
	topics, err := c.cleaning.list.Load(ctx, c.state)
	if c.hasTransactions.Store(c.cleaning.list.Transactions); err == nil {
		err = c.timeOutTransactions(ctx)
	}
	if err == nil {
		err = c.forgetOtherTopics(ctx, topics)
	}
	if err == nil && len(topics) > 0 {
		if err = c.load(ctx); err == nil && c.cleaning.list.Transactions {
			_, err = c.loadOutcomes(ctx)
		}
	}
	if err != nil {
		return err
	}
	shards := map[segment.Shard][]*partition{}
	for i := 0; i < len(topics) && len(c.epochs) > 0; i++ {
		for n := range topics[i].Partitions {
			p := c.newPartition(&topics[i], n)
			shard := segment.ShardOf(p.Stream.Name, c.epochs[len(c.epochs)-1].Shards)
			shards[shard] = append(shards[shard], p)
		}
	}
	var errs []error
	for _, shard := range slices.Sorted(maps.Keys(shards)) {
		s := &cleanShard{cleanPass: c, id: fmt.Sprint("shard ", shard), partitions: shards[shard]}
		// A conflict means that another auditor is further with this shard.
		if err := s.run(ctx); errors.Is(err, errHeld) || ctx.Err() != nil {
			return err
		} else if !errors.Is(err, catalog.ErrConflict) {
			errs = append(errs, err)
		}
		for _, p := range s.partitions {
			c.totals.Add(&p.Progress, s.timing.Now)
		}
	}
	c.showCleaning(c.totals)
	return errors.Join(append(errs, c.removeAborts(ctx))...)
}

func (c *cleanPass) load(ctx context.Context) (err error) {
	if c.session, err = c.Catalog.Session(ctx); err != nil {
		return err
	}
	if c.settings, err = c.Catalog.Settings(ctx); err != nil {
		return err
	}
	if c.epochs, err = c.Catalog.Topologies(ctx); err != nil {
		return err
	}
	rows, err := c.Catalog.Chains(ctx)
	c.chains = make(map[segment.Chain]*catalog.ChainRow, len(rows))
	for i := range rows {
		c.chains[rows[i].Chain] = &rows[i]
	}
	return err
}

// forgetOtherTopics deletes the records of topics that were deleted or are no longer compacted.
func (c *cleanPass) forgetOtherTopics(ctx context.Context, topics []topic.Compacted) error {
	m, ids := &c.cleaning, map[string]bool{}
	for i := range topics {
		ids[topics[i].ID] = true
	}
	if c.cfg.DryRun || m.topicIDs != nil && maps.Equal(ids, m.topicIDs) {
		return nil
	}
	records, err := catalog.AllState(ctx, c.state, cleaned.Keys)
	var changes []catalog.StateChange
	for _, r := range records {
		if !ids[cleaned.TopicID(r.Key)] {
			changes = append(changes, catalog.StateChange{Key: r.Key, Expect: catalog.AnyVersion, Delete: true})
		}
	}
	for page := range slices.Chunk(changes, scanPage) {
		if _, err := c.state.UpdateState(ctx, page...); err != nil {
			return err
		}
	}
	if maps.DeleteFunc(m.partitions, func(key string, _ *partitionMemory) bool { return !ids[cleaned.TopicID(key)] }); err == nil {
		m.topicIDs = ids
	}
	return err
}

func (a *Auditor) showCleaning(t cleaned.Totals) {
	a.ledger.mu.Lock()
	defer a.ledger.mu.Unlock()
	a.ledger.cleaning, a.ledger.cleaningRead = t, a.Clock()
}

// isCompacted reports whether a stream object belongs to a compacted topic. Tail-fill leaves those
// alone: it would copy values several times that the next cleaning removes.
func (a *Auditor) isCompacted(ctx context.Context, key string) (bool, error) {
	k, _ := segment.ParseKey(key) // the settler reports an invalid one
	if k.StreamHash != "" {
		refs, err := a.Catalog.Liveness(ctx, key)
		if len(refs) == 0 {
			return false, err
		}
		k.Stream = refs[0].Stream
	}
	if topic.PrefixOf(k.Stream) == "" {
		return false, nil
	}
	state := statetable.Of(a.Catalog)
	prefix, err := topic.LoadPrefix(ctx, state)
	name, _, ok := prefix.Parse(k.Stream)
	if ok && err == nil {
		_, ok, err = prefix.LoadCompacted(ctx, state, name)
	}
	return ok, err
}
