package broker

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// groupOffsetsPrefix is followed by a group's name in hex, a slash and a topic's name.
const groupOffsetsPrefix = "kafka/offsets/"

// dropOffsets deletes every group's committed offsets in a topic. Call it inside the
// journal.Batch that deletes the topic. It can be repeated.
func (b *Broker) dropOffsets(ctx context.Context, topic string) error {
	state := catalog.StateOf(b.catalog)
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, groupOffsetsPrefix, after, 500)
		if err != nil {
			return err
		}
		var changes []catalog.StateChange
		for r := range slices.Values(page.Records) {
			if after = r.Key; strings.HasSuffix(r.Key, "/"+topic) {
				changes = append(changes, catalog.StateChange{Key: r.Key, Delete: true, Expect: catalog.AnyVersion})
			}
		}
		if len(changes) > 0 {
			if _, err := state.UpdateState(ctx, changes...); err != nil {
				return err
			}
		}
		more = page.More
	}
	return nil
}
