package cleaner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor/oldcopies"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// memory is what the duty keeps between its passes, which never overlap. It only saves work.
type memory struct {
	list       topic.CompactedList
	topicIDs   map[string]bool             // when the records of other topics were last deleted
	partitions map[string]*partitionMemory // by the key of the record
	drained    map[segment.Chain]time.Time // where settling is off
	outcomes   *txn.Outcomes
	aborts     abortMemory
	erased     erasedMemory
}

// pass is one pass of the duty.
type pass struct {
	*Cleaner
	host     Host
	state    catalog.StateStore
	session  catalog.Session
	settings catalog.Settings
	epochs   []catalog.Topology
	chains   map[segment.Chain]*catalog.ChainRow
	drained  map[segment.Chain]bool
	outcomes Outcomes
	totals   cleaned.Totals
	result   Result
}

func (c *pass) runErasures(ctx context.Context) {
	c.reportErasing(ctx, c.removeErased(ctx))
	worked, within := c.host.CheckReceipts(ctx)
	c.result.Worked += worked
	if within > 0 {
		c.passWithin(within)
	}
}

// reportErasing reports a failure as that of an item, so that it holds up no other step.
func (c *pass) reportErasing(ctx context.Context, err error) {
	if err == nil || errors.Is(err, oldcopies.ErrHeld) || ctx.Err() != nil {
		return
	}
	c.Logger.Warn("a step of erasing failed and will be retried", "step", erasedItem, "error", err)
	c.host.SetError(erasedItem, err)
}

func (c *pass) run(ctx context.Context) error {
	topics, err := c.memory.list.Load(ctx, c.state)
	c.hasTransactions.Store(c.memory.list.Transactions)
	if err != nil {
		return err
	}
	errs := []error{c.memory.list.Unreadable, c.sweepTransactions(ctx)}
	if c.memory.list.Unreadable == nil { // otherwise that topic would lose its progress
		err = c.forgetOtherTopics(ctx, topics)
	}
	if err == nil && len(topics) > 0 {
		if err = c.load(ctx); err == nil && c.memory.list.Transactions {
			_, err = c.loadOutcomes(ctx)
		}
	}
	if err != nil {
		return err
	}
	shards := map[segment.Shard][]*candidate{}
	for i := 0; i < len(topics) && len(c.epochs) > 0; i++ {
		for n := range topics[i].Partitions {
			p := c.newCandidate(&topics[i], n)
			shard := segment.ShardOf(p.Stream.Name, c.epochs[len(c.epochs)-1].Shards)
			shards[shard] = append(shards[shard], p)
		}
	}
	for _, shard := range slices.Sorted(maps.Keys(shards)) {
		s := &shardPass{pass: c, id: fmt.Sprint("shard ", shard), partitions: shards[shard]}
		// A conflict means that another auditor is further with this shard.
		if err := s.run(ctx); errors.Is(err, oldcopies.ErrHeld) || ctx.Err() != nil {
			return err
		} else if !errors.Is(err, catalog.ErrConflict) {
			errs = append(errs, err)
		}
		for _, p := range s.partitions {
			c.totals.Add(&p.Progress, s.timing.Now)
		}
	}
	c.setTotals(c.totals)
	return errors.Join(append(errs, c.removeAborts(ctx))...)
}

func (c *pass) load(ctx context.Context) (err error) {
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
func (c *pass) forgetOtherTopics(ctx context.Context, topics []topic.Compacted) error {
	m, ids := &c.memory, map[string]bool{}
	for i := range topics {
		ids[topics[i].ID] = true
	}
	if m.topicIDs != nil && maps.Equal(ids, m.topicIDs) {
		return nil
	}
	records, err := catalog.AllState(ctx, c.state, cleaned.Keys)
	var changes []catalog.StateChange
	for _, r := range records {
		if !ids[cleaned.TopicID(r.Key)] {
			changes = append(changes, catalog.StateChange{Key: r.Key, Expect: catalog.AnyVersion, Delete: true})
		}
	}
	for page := range slices.Chunk(changes, statePage) {
		if _, err := c.state.UpdateState(ctx, page...); err != nil {
			return err
		}
	}
	if maps.DeleteFunc(m.partitions, func(key string, _ *partitionMemory) bool { return !ids[cleaned.TopicID(key)] }); err == nil {
		m.topicIDs = ids
	}
	return err
}
