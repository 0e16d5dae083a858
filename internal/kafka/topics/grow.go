package topics

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/internal/recovery/journal"
)

// Growth is a topic's new partition count.
type Growth struct {
	Name  string
	Total int32
}

// GrowTopics is AddPartitions for distinct topics, with one journal entry. It returns the errors by name.
func (s *Session) GrowTopics(ctx context.Context, all []Growth, dryRun bool) map[string]error {
	results := map[string]error{}
	journalErr := journal.Batch(ctx, func(ctx context.Context) error {
		for _, g := range all {
			results[g.Name] = s.AddPartitions(ctx, g.Name, g.Total, dryRun)
		}
		return nil
	})
	for name, err := range results {
		if err == nil || errors.Is(err, ErrPartitions) { // after a failed attempt, a client takes that for success
			results[name] = cmp.Or(journalErr, err)
		}
	}
	return results
}
