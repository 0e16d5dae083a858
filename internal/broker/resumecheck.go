package broker

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// checkResume returns ErrInvalid if a read resumes after a position that the chain has not reached.
// It would skip the chain's next rows.
func (s *Session) checkResume(ctx context.Context, c segment.Chain, r Range) error {
	if !r.Resumed || r.From.Epoch != c.Epoch {
		return nil
	}
	last := segment.Pos{Epoch: c.Epoch, Seq: r.From.Seq - 1}
	if !s.knowsEndFor(ctx, c, r.Token) || !s.endsBefore(ctx, c, BareSeq{Pos: last, After: true}) {
		return nil
	}
	row, err := s.catalog.Chain(ctx, c)
	if err != nil {
		return fmt.Errorf("check position %s: %w", last, err)
	}
	log := s.LogOf(c)
	replaced := log.Exists() && log.Term() != row.Term        // this writer has not noticed yet
	anotherTerm := r.Token != nil && r.Token.Term != row.Term // the read reports a fork, or an unknown term
	if replaced || anotherTerm || last.Seq < row.NextSeq {
		return nil
	}
	if row.Closed {
		if err := s.checkRestoredEnd(ctx, c.Shard, lastSeen(r.From, nil)); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: after %s is beyond the end of shard %d, so new rows would be skipped; "+
		"check that the position is from this stream and deployment, or start at a future position with from", ErrInvalid, last, c.Shard)
}

// knowsEndFor is false where a valid position can be ahead of this process: in a snapshot, at a
// reader on a standby, and at a writer that does not own the token's term.
func (s *Session) knowsEndFor(ctx context.Context, c segment.Chain, token *segment.Token) bool {
	if log := s.LogOf(c); log.Exists() {
		return token == nil || token.Term == log.Term()
	}
	if s.role != RoleCommand {
		return false
	}
	origin := s.rows.RecordedOrigin(ctx, c) // as in endsBefore, a failure leaves the end unknown
	return !origin.Indexed
}
