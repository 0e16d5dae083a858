package localtier

import (
	"context"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier/internal/marks"
)

// recordCleanEnd records that the term's last row is published, so the next owner reuses no position.
// A failure is only logged: a consumer then has to pull again before it acknowledges without a token.
func (s *shardLog) recordCleanEnd(ctx context.Context) {
	s.progress.mu.Lock()
	noSuccessor := s.progress.epoch != nil
	s.progress.mu.Unlock()
	if noSuccessor || s.ownSlot.missing() {
		return
	}
	err := latency.Within(ctx, s.limits.latency.delays().ForCatalog(marks.Timeout), func(ctx context.Context) error {
		return stranded.RecordCleanTerm(ctx, s.catalog, s.chain, s.term)
	})
	if err != nil {
		s.log.Info("cannot record that the term ended with all rows published", "chain", s.chain.String(), "error", err)
	}
}
