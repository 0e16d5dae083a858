package importer

import (
	"context"
	"fmt"
	"slices"
)

// excludeUsed refuses existing topics that have other records, before they are closed to their producers
// and get the source's retention. It queries the leaders, because the target's own check at the start
// of an import misses records that are not in the bucket yet.
func (r *run) excludeUsed(ctx context.Context, p plan) {
	existing := topicSet{}
	for name, t := range p.topics {
		if t.state.exists && t.state.Phase == "" {
			existing[name] = &topicPair{source: t.target} // the target may have fewer partitions
		}
	}
	ends := r.target.offsets(ctx, existing, highWatermark)
	for name, now := range r.target.states(ctx, sortedKeys(existing)) {
		used := slices.IndexFunc(ends[name].value, func(end int64) bool { return end > 0 })
		switch {
		case now.err != nil:
			p.exclude(name, now.err)
		case now.value.Phase != "": // another importer has started, and may have written the records
			p.exclude(name, errStale)
		case used >= 0:
			p.exclude(name, fmt.Errorf("partition %d has or had other records in the target, so its offsets would differ from the source's; %s", used, foreignTopicAdvice))
		default:
			p.exclude(name, ends[name].err)
		}
	}
}
