package feed

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/chainread"
)

// filteredSink passes a follower's matching rows on. It takes them in plainFormat, so that all followers
// share one read of a source whatever their filters are.
type filteredSink struct {
	Sink
	ctx    context.Context
	filter *chainread.RowFilter
	left   int       // matches until the limit
	heard  time.Time // when the client last got a heartbeat, or a flush with rows
	unsent bool      // a row has matched since then
}

func (*filteredSink) Format() Format { return plainFormat() }

func (s *filteredSink) Shared(e Encoded) error { return e.eachPlainRow(s.Row) }

func (s *filteredSink) Row(row *chainread.Row) error {
	keep, err := s.filter.Keeps(s.ctx, &row.ShardRow, row.Term)
	switch {
	case err != nil:
		return err
	case s.filter.ReportDue():
		return s.Flush()
	case !keep:
		return nil
	}
	s.unsent = true
	if err := s.Sink.Row(row); err != nil {
		return err
	}
	if s.left--; s.left == 0 {
		return errLimit
	}
	return nil
}

// Flush also sends heartbeats, because the follower takes omitted rows for a sign of life.
func (s *filteredSink) Flush() error {
	if s.unsent {
		s.heard, s.unsent = time.Now(), false
	}
	if time.Since(s.heard) >= HeartbeatEvery/2 {
		return s.Heartbeat()
	}
	s.filter.Report()
	return s.Sink.Flush()
}

func (s *filteredSink) Heartbeat() error {
	s.filter.Report()
	s.heard = time.Now()
	return s.Sink.Heartbeat()
}
