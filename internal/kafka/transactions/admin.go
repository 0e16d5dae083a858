package transactions

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// ListQuery selects transactional IDs. The zero value selects all.
type ListQuery struct {
	// OnlyOpen leaves the IDs without an open transaction unread.
	OnlyOpen bool
	// Shards, if set, selects shards of the session's epoch in place of those that this process owns.
	Shards func(segment.Shard) bool
}

// List visits the transactional IDs that this process coordinates, without their partitions and groups.
// Clients query every broker. A producer may list too, because Flink's recovery does.
func (s *Session) List(ctx context.Context, q ListQuery, visit func(txn.Producer) error) error {
	grant, err := s.caller.Grant(toDescribe)
	if err != nil {
		return err
	}
	visitAllowed := func(p txn.Producer) error {
		if !grant.Allows(broker.OnTransactionalID(p.ID)) {
			return nil
		}
		p.Topics, p.Groups = nil, nil
		return visit(p)
	}
	if q.OnlyOpen {
		heads, err := txn.ReadHeads(ctx, s.broker.State())
		if err != nil {
			return err
		}
		open := slices.DeleteFunc(heads.Running(), func(r txn.Running) bool { return !s.lists(q, r.Number.Lane()) })
		return txn.EachOpen(ctx, s.broker.State(), open, visitAllowed)
	}
	for l := txn.Lane(0); err == nil && l < txn.Lanes; l++ {
		if s.lists(q, l) {
			err = txn.EachProducer(ctx, s.broker.State(), l, visitAllowed)
		}
	}
	return err
}

func (s *Session) lists(q ListQuery, l txn.Lane) bool {
	if q.Shards == nil {
		return s.broker.Owns(s.chainOf(l))
	}
	return q.Shards(l.Shard(s.caller.Shards()))
}

// inOwnLanes filters transactions in place.
func (c *Coordinator) inOwnLanes(all []txn.Running) []txn.Running {
	return slices.DeleteFunc(all, func(r txn.Running) bool { return !c.broker.Owns(c.chainOf(r.Number.Lane())) })
}

// Describe returns a transactional ID, with the topics and groups that the caller may see. Any process serves it.
func (s *Session) Describe(ctx context.Context, id string) (txn.Producer, error) {
	grant, err := s.checkID(id, toDescribe)
	if err != nil {
		return txn.Producer{}, err
	}
	found, err := txn.ReadProducers(ctx, s.broker.State(), id)
	p, ok := found[id]
	if err == nil && !ok {
		err = fmt.Errorf("%w: %q", ErrNoID, id)
	}
	p.Topics = slices.DeleteFunc(p.Topics, func(t txn.Topic) bool { return !s.topics.VisibleTo(grant, t.Name) })
	p.Groups = slices.DeleteFunc(p.Groups, func(g []byte) bool { return !grant.Allows(broker.OnGroup(string(g))) })
	return p, err
}

// checkCovers keeps a token from ending a transaction in topics outside its streams.
func (s *Session) checkCovers(grant broker.Grant, p txn.Producer) error {
	if grant.StreamLimits() != nil && slices.ContainsFunc(p.Topics, func(t txn.Topic) bool { return !s.topics.VisibleTo(grant, t.Name) }) {
		return fmt.Errorf("%w: %w", ErrIDForbidden, grant.RefuseLimited("the open transaction has topics outside its streams; use another transactional ID or token"))
	}
	return nil
}
