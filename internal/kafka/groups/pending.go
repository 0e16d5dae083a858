package groups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// Transaction is the sender of a commit that takes effect only if its transaction commits.
type Transaction struct {
	txn.Identity
	// Admit may refuse the request. It is called in the order in which the group's commits are stored,
	// with the log of the group's shard.
	Admit func(context.Context, txn.Pending, broker.Log) error
}

// errRaced means that the end of a transaction changed a record after it was read. Nothing was stored.
var errRaced = fmt.Errorf("%w: transactions keep changing the group's offsets; retry", catalog.ErrUnavailable)

func retryRaces(ctx context.Context, f func() error) error {
	raced := func(err error) bool { return errors.Is(err, errRaced) }
	return statetable.RetryPolicy{Attempts: txn.MaxConflicts, On: raced}.Run(ctx, f)
}

// AuthorizeCommit returns an error unless the caller may commit offsets of a group.
func (s *Session) AuthorizeCommit(name string) error {
	_, err := s.checkGroup(toConsume, name)
	return err
}

// readPending fails unless the sender has an open transaction that includes the group.
func (c *Coordinator) readPending(ctx context.Context, name string, sender txn.Identity) (txn.Pending, error) {
	key := txn.PendingKey([]byte(name), sender.ProducerID)
	found, err := txn.ReadPending(ctx, c.broker.State(), key)
	if err != nil {
		return txn.Pending{}, err
	}
	if p, ok := found[key]; ok && p.Identity == sender {
		return p, nil
	}
	producers, err := txn.ReadProducers(ctx, c.broker.State(), sender.ID)
	return txn.Pending{}, cmp.Or(err, producers[sender.ID].Check(sender), fmt.Errorf("%w: add group %q to it first", txn.ErrState, name))
}

// storePending adds a commit to its transaction. The turn is held.
func (c *Coordinator) storePending(ctx, batch context.Context, g *loadedGroup, commit *Commit, t *offsetTargets, stored map[string]groupOffsets) error {
	p, order := commit.pending, max(g.head.Order+2, time.Now().UnixMicro())
	if p.Topics == nil {
		p.Topics = map[string]topic.Commits{}
	}
	for i, o := range commit.Offsets {
		if t.results[i] != nil {
			continue
		}
		if id := t.topics[o.Topic].ID; p.Topics[o.Topic].TopicID != id {
			p.Topics[o.Topic] = topic.Commits{TopicID: id, Partitions: map[int32]CommittedOffset{}}
		}
		order = max(order, stored[o.Topic].Partitions[o.Index].Order+1) // a rebuild can restore an older head
		p.Topics[o.Topic].Partitions[o.Index] = CommittedOffset{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, Order: order}
	}
	change := p.Put()
	if len(change.Value) > catalog.MaxStateValue {
		return fmt.Errorf("group %q: %w", g.name, ErrCommitSize)
	}
	if err := c.resumeJournal(batch, g, t); err != nil {
		return err
	}
	if g.head.Order == 0 { // a rebuild restores the offsets of a cut only for a group that it knows
		ctx, g.journaled = batch, false
	}
	err := c.writeCommit(ctx, g, order, change)
	if errors.Is(err, errRaced) {
		var failed error
		if commit.pending, failed = c.readPending(ctx, g.name, p.Identity); failed != nil || commit.pending.Number != p.Number {
			return cmp.Or(failed, fmt.Errorf("%w: it has ended", txn.ErrState))
		}
	}
	return err
}

// dropPending returns the changes that remove offsets from a group's open transactions. The turn is held.
func (c *Coordinator) dropPending(ctx context.Context, g *loadedGroup, drop func(topics.Partition) bool) (changes []catalog.StateChange, _ error) {
	if g.head.Order == 0 {
		return nil, nil
	}
	all, err := txn.PendingOf(ctx, c.broker.State(), g.name)
	for _, p := range all {
		changed := false
		for name, t := range p.Topics {
			before := len(t.Partitions)
			maps.DeleteFunc(t.Partitions, func(i int32, _ CommittedOffset) bool { return drop(topics.Partition{Topic: name, Index: i}) })
			changed = changed || len(t.Partitions) < before
		}
		if changed {
			changes = append(changes, p.Put())
		}
	}
	return changes, err
}

// Unstable returns the partitions in which an open transaction has an offset of the group. Call it before
// fetching the offsets, so that a transaction that ends in between is not missed.
func (s *Session) Unstable(ctx context.Context, name string) (map[topics.Partition]bool, error) {
	grant, err := s.checkCoordinator(ctx, toDescribe, name)
	if err != nil {
		return nil, err
	}
	all, err := txn.PendingOf(ctx, s.broker.State(), name)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, p := range all {
		names = append(names, slices.Sorted(maps.Keys(p.Topics))...)
	}
	live, err := s.liveTopics(ctx, names)
	unstable, prefix := map[topics.Partition]bool{}, s.broker.PrefixCache().Get()
	for _, p := range all {
		for own, t := range p.Topics {
			for i := range t.Partitions {
				if live[own].ID == t.TopicID && grant.Allows(broker.OnPartition(own, prefix.Stream(own, i))) {
					unstable[topics.Partition{Topic: own, Index: i}] = true
				}
			}
		}
	}
	return unstable, err
}

// ApplyPending returns the conditional changes that commit offsets of any groups. It makes one query.
// It includes a topic whose deletion a rebuild could undo, because that rebuild may keep the commit.
func ApplyPending(ctx context.Context, state catalog.StateStore, all []txn.Pending) (changes []catalog.StateChange, _ error) {
	var keys []string
	for _, p := range all {
		for name, t := range p.Topics {
			main := topic.CommitKey(string(p.Group), name)
			keys = append(keys, main, topic.TopicKeys+name)
			for i := range t.Partitions {
				keys = append(keys, topic.CommitPageKey(main, i))
			}
		}
	}
	// Topics sort after offsets and are read no earlier, so the offsets of a newer topic are never replaced.
	found, err := statetable.GetStates(ctx, state, keys)
	if err != nil {
		return nil, err
	}
	records, merged := map[string][]catalog.StateRecord{}, map[string]groupOffsets{}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if key < topic.TopicKeys {
			main := topic.CommitKey(topic.SplitCommitKey(key))
			records[main] = append(records[main], found[key])
		}
	}
	for _, p := range all {
		for name, t := range p.Topics {
			var live topics.Definition
			if r, ok := found[topic.TopicKeys+name]; ok && json.Unmarshal(r.Value, &live) != nil {
				return nil, fmt.Errorf("%w: state record %q; upgrade this process", ErrGroupUnreadable, r.Key)
			} else if live.ID != t.TopicID || live.DeletionIsFinal() {
				continue
			}
			main := topic.CommitKey(string(p.Group), name)
			o, ok := merged[main]
			if !ok {
				if o, err = mergeOffsets(main, t.TopicID, records[main]); err != nil {
					return nil, err
				}
				o.paged = live.Partitions > topic.CommitPage
				merged[main] = o
			}
			o.applyPending(p.Number, t)
		}
	}
	for _, main := range slices.Sorted(maps.Keys(merged)) {
		changes = append(changes, merged[main].changes(true)...)
	}
	return changes, nil
}

// applyPending keeps an offset that was requested later, as Kafka does.
func (o groupOffsets) applyPending(n txn.Number, pending topic.Commits) {
	for i, next := range pending.Partitions {
		was, known := o.Partitions[i]
		if next.Transaction, next.Plain = uint64(n), was.Plain; known && was.Transaction == 0 {
			next.Plain = &was.Offset
		}
		if next.Order > was.Order {
			o.set(i, next)
		}
	}
}
