package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// WithAllRowsOf is WithAllRows for many streams with some prefixes, at the cost of one. change gets
// those that this process can cover, and the obstacle says why it cannot cover the others.
//
// It also waits for rows that were never acknowledged. A writer that did not stop cleanly would
// publish them when it returns, with the offsets of a topic that has been deleted.
func (s *Session) WithAllRowsOf(ctx context.Context, prefixes, streams []string, change func(ctx context.Context, covered []string) error) (obstacle, _ error) {
	err := s.whilePaused(ctx, prefixes, true, func(ctx context.Context, paused pausedShards) (err error) {
		obstacle, err = s.changeCovered(ctx, prefixes, streams, paused, change)
		return err
	})
	return obstacle, err
}

func (s *Session) changeCovered(ctx context.Context, prefixes, streams []string, paused pausedShards, change func(ctx context.Context, covered []string) error) (obstacle, _ error) {
	d := &prefixDeletion{Session: s, q: PrefixDelete{Prefix: prefixes[0]}, morePrefixes: prefixes[1:], unacknowledged: true}
	before, err := d.holders(ctx, paused)
	if err != nil {
		return nil, err
	}
	var own, others []segment.Chain
	for _, h := range before {
		if h.state == heldHere {
			own = append(own, h.chain)
		} else {
			others = append(others, h.chain)
		}
	}
	chains, inside := others, false
	if obstacle = d.checkPrefixAbsorbed(ctx, slices.Concat(own, others)); obstacle != nil {
		chains, inside = own, true
	}
	covers, err := d.selector(ctx, chains, inside)
	if err != nil {
		return nil, err
	}
	var covered []string
	for _, stream := range streams {
		if covers(stream) {
			covered = append(covered, stream)
		} else if obstacle == nil {
			obstacle = s.obstacleOf(ctx, stream)
		}
	}
	if len(covered) == 0 {
		return obstacle, nil
	}
	if err := change(ctx, covered); err != nil {
		return nil, err
	}
	// A writer that took a shard meanwhile may have acknowledged rows before the commit.
	after, err := d.holdersExcept(ctx, paused, others)
	if !slices.Equal(after, slices.DeleteFunc(before, func(h holder) bool { return h.state != heldHere })) {
		err = cmp.Or[error](err, &UnreachableError{Cause: errShardMoved})
	}
	return obstacle, err
}

// obstacleOf returns the error for a stream that another process may have rows of.
func (s *Session) obstacleOf(ctx context.Context, stream string) error {
	switch h, err := s.streamHolder(ctx, stream, nil, false); {
	case err != nil:
		return err
	case h.state == heldByPeer || h.state == heldByNobody:
		return &localtier.NotOwnerError{Stream: stream, Shard: s.ChainOf(stream).Shard, Owner: h.owner}
	default:
		return h.refusal()
	}
}
