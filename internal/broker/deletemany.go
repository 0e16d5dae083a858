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
// It leaves waiting for a takeover to the caller.
func (s *Session) WithAllRowsOf(ctx context.Context, prefixes, streams []string, change func(ctx context.Context, covered []string) error) (obstacle, _ error) {
	err := s.whilePaused(ctx, prefixes, true, func(ctx context.Context, paused pausedShards) (err error) {
		obstacle, err = s.changeCovered(ctx, streams, paused, change)
		return err
	})
	return obstacle, err
}

func (s *Session) changeCovered(ctx context.Context, streams []string, paused pausedShards, change func(ctx context.Context, covered []string) error) (obstacle, _ error) {
	before, err := s.holders(ctx, paused)
	if err != nil {
		return nil, err
	}
	var others []segment.Chain
	for _, h := range before {
		if h.state != heldHere {
			others = append(others, h.chain)
		}
	}
	covers, err := s.selector(ctx, others, false)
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
	after, err := s.holdersExcept(ctx, paused, others)
	if !slices.Equal(after, slices.DeleteFunc(before, func(h holder) bool { return h.state != heldHere })) {
		err = cmp.Or[error](err, &UnreachableError{Cause: errShardMoved})
	}
	return obstacle, err
}

// obstacleOf returns the error for a stream that another process may have rows of.
func (s *Session) obstacleOf(ctx context.Context, stream string) error {
	switch h, err := s.streamHolder(ctx, stream, nil, s.recordedNoRows); {
	case err != nil:
		return err
	case h.owner != "" || h.state == heldByNobody:
		return &localtier.NotOwnerError{Stream: stream, Shard: s.ChainOf(stream).Shard, Owner: h.owner}
	default:
		return refuseDelete(h.chain.Shard, h.obstacle())
	}
}
