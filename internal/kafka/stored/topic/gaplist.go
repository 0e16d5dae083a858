package topic

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// GapAdvice says what applications need after a gap in offsets.
const GapAdvice = "Most Kafka consumers cross a gap in offsets by themselves. Spark with maxOffsetsPerTrigger stalls without an error: run the query once without that limit. " +
	"A schema registry may wait for a record before the end offset: produce one record with the key " + `{"keytype":"NOOP","magic":0}` + " to its topic."

// namedTopics bounds the topics in a gap's description.
const namedTopics = 5

// ListedGap is an OffsetGap with the topics that existed at its time and still do.
type ListedGap struct {
	OffsetGap
	Topics []string `json:"topics"`
}

// String describes the gap in one sentence.
func (g ListedGap) String() string {
	names := strings.Join(g.Topics[:min(len(g.Topics), namedTopics)], ", ")
	if more := len(g.Topics) - namedTopics; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	partitions := "all partitions"
	if g.Shards != 0 {
		partitions = fmt.Sprintf("shard %d's partitions", g.Shard)
	}
	return fmt.Sprintf("Kafka offsets skip 2^32 before position %s in %s of these topics: %s.", g.At, partitions, names)
}

// ListGaps returns the recorded gaps, oldest first. A gap is listed until its topics are deleted.
func ListGaps(ctx context.Context, state catalog.StateStore) ([]ListedGap, error) {
	records, err := catalog.AllState(ctx, state, lossKeys)
	if err != nil {
		return nil, fmt.Errorf("list the gaps in offsets: %w", err)
	}
	topics := map[OffsetGap][]string{}
	for _, r := range records {
		var losses lossList
		if json.Unmarshal(r.Value, &losses) != nil {
			return nil, statetable.Unreadable(r.Key)
		}
		for _, l := range losses.gaps() {
			topics[l] = append(topics[l], strings.TrimPrefix(r.Key, lossKeys))
		}
	}
	var gaps []ListedGap
	for l, names := range topics {
		gaps = append(gaps, ListedGap{l, names})
	}
	slices.SortFunc(gaps, func(a, b ListedGap) int {
		return cmp.Or(cmp.Compare(a.At.Epoch, b.At.Epoch), cmp.Compare(a.At.Seq, b.At.Seq), cmp.Compare(a.Shards, b.Shards), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Term, b.Term))
	})
	return gaps, nil
}
