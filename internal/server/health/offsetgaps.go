package health

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// OffsetGaps lists where Kafka offsets skip. A gap is not a problem, because it is permanent.
type OffsetGaps struct {
	Gaps []OffsetGap `json:"gaps"`
	// Next says what applications need to cross them.
	Next string `json:"next"`
}

// OffsetGap describes one gap. It only counts the topics, because a gap can affect thousands.
type OffsetGap struct {
	topic.OffsetGap
	Topics int    `json:"topic_count"`
	What   string `json:"what"`
}

// readOffsetGaps returns nil if there is none.
func readOffsetGaps(ctx context.Context, state catalog.StateStore) (*OffsetGaps, error) {
	gaps, err := topic.ListGaps(ctx, state)
	if err != nil || len(gaps) == 0 {
		return nil, err
	}
	out := &OffsetGaps{Next: topic.GapAdvice}
	for _, g := range gaps {
		out.Gaps = append(out.Gaps, OffsetGap{g.OffsetGap, len(g.Topics), g.String()})
	}
	return out, nil
}
