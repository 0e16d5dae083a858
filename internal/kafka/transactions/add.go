package transactions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

// keepBounds is how long a partition's end serves as a lower bound. An older one only lengthens a scan.
const keepBounds = 5 * time.Second

type boundKey struct{ topicID, stream string }

// AddPartitions adds all partitions or none, and begins a transaction if necessary. It returns an error or
// nil for each partition. If the whole request fails, the results may be missing.
func (s *Session) AddPartitions(ctx context.Context, from txn.Identity, partitions []topics.Partition) (_ []error, err error) {
	grant, err := s.checkID(from.ID, toProduce)
	if err != nil {
		return nil, err
	}
	defer func() { s.attempts.noteAdd(from, s.conn, err) }()
	keys, results, err := s.checkPartitions(ctx, grant, partitions)
	if err != nil || cmp.Or(results...) != nil {
		for i := range results {
			results[i] = cmp.Or(results[i], ErrNotAttempted)
		}
		return results, err
	}
	bounds, err := s.lowerBounds(ctx, keys)
	if err != nil {
		return nil, err
	}
	partitions = slices.Clone(partitions) // the write may outlast the call
	return results, s.add(ctx, from, func(p *txn.Producer) (changed bool) {
		p.Topics = slices.Clone(p.Topics)
		after := map[string]map[int32]segment.Pos{}
		for i, t := range p.Topics {
			p.Topics[i].After = maps.Clone(t.After)
			after[t.ID] = p.Topics[i].After
		}
		for i, added := range partitions {
			id := keys[i].topicID
			if after[id] == nil {
				after[id] = map[int32]segment.Pos{}
				p.Topics = append(p.Topics, txn.Topic{Name: added.Topic, ID: id, After: after[id]})
			}
			if _, has := after[id][added.Index]; !has {
				after[id][added.Index], changed = bounds[keys[i]], true
			}
		}
		return changed
	})
}

func (s *Session) checkPartitions(ctx context.Context, grant broker.Grant, partitions []topics.Partition) (keys []boundKey, results []error, _ error) {
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, nil, err
	}
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.Topic
	}
	defined, err := s.topics.DefinitionsOf(ctx, names)
	if err != nil {
		return nil, nil, err
	}
	for _, p := range partitions {
		stream := prefix.Stream(p.Topic, p.Index)
		keys = append(keys, boundKey{defined[p.Topic].ID, stream})
		results = append(results, cmp.Or(grant.Check(broker.OnPartition(p.Topic, stream)), defined[p.Topic].CheckPartition(p)))
	}
	return keys, results, nil
}

// lowerBounds returns a position of each partition that precedes all its future rows.
func (c *Coordinator) lowerBounds(ctx context.Context, keys []boundKey) (map[boundKey]segment.Pos, error) {
	bounds := make(map[boundKey]segment.Pos, len(keys))
	var missing []boundKey
	c.mu.Lock()
	if time.Since(c.boundsRead) > c.broker.Delays().ForCatalog(keepBounds) {
		c.bounds, c.boundsRead = map[boundKey]segment.Pos{}, time.Now()
	}
	for _, key := range keys {
		_, repeated := bounds[key]
		pos, cached := c.bounds[key]
		if bounds[key] = pos; !cached && !repeated {
			missing = append(missing, key)
		}
	}
	c.mu.Unlock()
	for page := range slices.Chunk(missing, topic.Page) {
		requests := make([]catalog.PlanRequest, len(page))
		for i, key := range page {
			requests[i] = catalog.PlanRequest{Stream: key.stream, Limit: 1}
		}
		plans, err := streambatch.PlanStreams(ctx, c.broker.Catalog(), requests)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		for i, key := range page {
			bounds[key], c.bounds[key] = plans[i].Stream.Last, plans[i].Stream.Last
		}
		c.mu.Unlock()
	}
	return bounds, nil
}

// AddOffsets adds a group, and begins a transaction if necessary.
func (s *Session) AddOffsets(ctx context.Context, from txn.Identity, group string) (err error) {
	if _, err := s.checkID(from.ID, toProduce); err != nil {
		return err
	}
	if err := s.groups.For(s.caller).AuthorizeCommit(group); err != nil {
		return err
	}
	defer func() { s.attempts.noteAdd(from, s.conn, err) }()
	return s.add(ctx, from, func(p *txn.Producer) bool {
		if slices.ContainsFunc(p.Groups, func(g []byte) bool { return string(g) == group }) {
			changed := !p.GroupRepeated
			p.GroupRepeated = true
			return changed
		}
		p.Groups, p.Consumes = append(slices.Clip(p.Groups), []byte(group)), true
		return true
	})
}

// add stores what extend adds to the producer's transaction.
func (s *Session) add(ctx context.Context, from txn.Identity, extend func(*txn.Producer) (changed bool)) error {
	return s.submit(ctx, &request{id: from.ID, apply: func(b *batch, p *txn.Producer) error {
		if err := s.checkSender(b, p, from, false); err != nil {
			return err
		}
		if !s.admit(b, p) {
			return ErrOldConnection
		}
		next := *p
		changed := extend(&next)
		if len(next.Groups) > txn.MaxGroups {
			return ErrTooLarge
		}
		if p.State != txn.Ongoing {
			if err := checkOpenLimit(&b.Head); err != nil {
				return err
			}
			b.Begin(&next)
			next.LogEpoch, changed = s.chainOf(b.lane.id).Epoch, true
		}
		for _, group := range next.Groups[len(p.Groups):] {
			b.Add(txn.Pending{Identity: from, Number: next.Number, Group: group, Previous: next.LastUse(group), Version: catalog.AnyVersion}.Put())
		}
		if !changed {
			return nil
		}
		*p = next
		if b.unchecked(p) {
			b.PutUnchecked(p) // evidence of a loss can still arrive before the commit
		} else {
			b.Put(p)
		}
		return nil
	}})
}

func checkOpenLimit(h *txn.Head) error {
	bytes := 0
	for _, r := range h.Open {
		bytes += len(r.ID)
	}
	if len(h.Open) >= maxOpen || bytes >= maxOpenIDBytes {
		return fmt.Errorf("%w: about %d transactions are open; retry, or use fewer producers", broker.ErrBusy, len(h.Open)*txn.Lanes)
	}
	return nil
}

// CommitOffsets adds offsets to a transaction that includes the group. The group's coordinator serves it,
// with the results of groups.Session.CommitOffsets.
func (s *Session) CommitOffsets(ctx context.Context, from txn.Identity, group string, c groups.Commit) ([]error, error) {
	if _, err := s.checkID(from.ID, toProduce); err != nil {
		return nil, err
	}
	c.Transaction = &groups.Transaction{Identity: from, Admit: s.admitOffsets}
	end := s.topics.Waits().Begin(from.ID)
	results, err := s.groups.For(s.caller).CommitOffsets(ctx, group, c)
	end(err)
	return results, txn.ConfirmRefusal(ctx, s.broker.Catalog(), from, err) // a success has always written
}
