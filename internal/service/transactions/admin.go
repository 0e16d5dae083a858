package transactions

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/state/txn"
)

// List returns the transactional IDs that this process coordinates, without their partitions and groups.
// Clients query every broker. A producer may list too, because Flink's recovery does.
func (s *Session) List(ctx context.Context) (out []txn.Producer, _ error) {
	r, err := s.rights(access.View, access.Append)
	for l := txn.Lane(0); err == nil && l < txn.Lanes; l++ {
		if !s.broker.Owns(s.chainOf(l)) {
			continue
		}
		err = txn.EachProducer(ctx, s.broker.State(), l, func(p txn.Producer) error {
			if p.Topics, p.Groups = nil, nil; r.Cursors.Has(p.ID) {
				out = append(out, p)
			}
			return nil
		})
	}
	return out, err
}

// Describe returns a transactional ID, with the topics and groups that the caller may see. Any process serves it.
func (s *Session) Describe(ctx context.Context, id string) (txn.Producer, error) {
	r, err := s.checkID(id, access.View, access.Append)
	if err != nil {
		return txn.Producer{}, err
	}
	found, err := txn.ReadProducers(ctx, s.broker.State(), id)
	p, ok := found[id]
	if err == nil && !ok {
		err = fmt.Errorf("%w: %q", ErrNoID, id)
	}
	p.Topics = slices.DeleteFunc(p.Topics, func(t txn.Topic) bool { return !s.topics.VisibleTo(r, t.Name) })
	p.Groups = slices.DeleteFunc(p.Groups, func(g []byte) bool { return !r.Cursors.Has(string(g)) })
	return p, err
}

// checkCovers keeps a token from ending a transaction in topics outside its streams.
func (s *Session) checkCovers(r access.Rights, p txn.Producer) error {
	if r.Streams != nil && slices.ContainsFunc(p.Topics, func(t txn.Topic) bool { return !s.topics.VisibleTo(r, t.Name) }) {
		return fmt.Errorf("%w: %w", ErrIDForbidden, s.caller.RefuseLimited(r, access.Append, "the open transaction has topics outside its streams; use another transactional ID or token"))
	}
	return nil
}
