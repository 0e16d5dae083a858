package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// deletePage is how many partitions are deleted before the progress is saved. Their journal entry
// reads up to three records for each, which must fit well into topicsStepTime.
const deletePage = 256

// deletePending deletes the rows of up to limit pending partitions, and reports whether they were the
// last. It fails if it can make no progress.
func (d *topicDeletion) deletePending(ctx context.Context, limit int) (page []string, last bool, _ error) {
	rec, err := d.load(ctx)
	if err != nil || len(rec.Pending) == 0 {
		return nil, true, err
	}
	d.close(func(p Partition, _ *partition) bool { return p.Topic == d.name })
	var pending []string
	for _, i := range rec.Pending {
		pending = append(pending, d.prefix.Stream(d.name, i))
	}
	obstacle, err := d.caller.WithAllRowsOf(ctx, d.prefix.Streams(d.name), pending, func(ctx context.Context, covered []string) error {
		page = covered[:min(len(covered), limit)]
		return d.deletePartitions(ctx, page)
	})
	if err != nil || len(page) == 0 {
		return nil, false, cmp.Or(err, obstacle)
	}
	return page, len(page) == len(pending), nil
}

// confirmPage takes partitions off the pending list.
func (d *topicDeletion) confirmPage(ctx context.Context, page []string) error {
	return d.updateTopic(ctx, d.name, topicUpdate{apply: func(rec *Definition) error {
		rec.Pending = slices.DeleteFunc(rec.Pending, func(i int32) bool { return slices.Contains(page, d.prefix.Stream(d.name, i)) })
		return d.check(rec)
	}})
}

// deletePartitions deletes the rows of paused streams, and restarts their offsets.
func (d *topicDeletion) deletePartitions(ctx context.Context, names []string) error {
	// This is read before the topic, so a process that stalls here cannot harm a new topic of this name.
	streams, restarts, err := d.planDeletes(ctx, names)
	if err != nil {
		return err
	}
	// The mark may not be journaled yet. Without it, a rebuild would restart the offsets of a live topic.
	if err := d.updateTopic(ctx, d.name, topicUpdate{apply: d.check}); err != nil {
		return err
	}
	// The offsets restart first, because the delete would otherwise save the old ends.
	if len(restarts) > 0 {
		_, err = d.broker.State().UpdateState(ctx, restarts...)
	}
	if err == nil {
		err = d.broker.Parts().Streams.DeleteThrough(ctx, streams)
	}
	if log := d.broker.TopicLog(); log != nil {
		for _, name := range names {
			log.Reload(name)
		}
	}
	return err
}

// planDeletes returns each partition's last position, and the changes that restart its offsets there.
func (d *topicDeletion) planDeletes(ctx context.Context, names []string) (streams []catalog.Stream, restarts []catalog.StateChange, _ error) {
	last, versions := map[string]segment.Pos{}, map[string]int64{}
	// Unlike catalog.FindStreams, a listing fails if the bucket has slots that the catalog has lost.
	if err := streamops.EachStream(ctx, d.broker.Catalog(), d.prefix.Streams(d.name), "", func(s *catalog.Stream) (bool, error) {
		last[s.Name] = s.Last
		return true, nil
	}); err != nil {
		return nil, nil, err
	}
	ends, err := catalog.AllState(ctx, d.broker.State(), topic.EndKey(d.prefix.Streams(d.name)))
	for _, r := range ends {
		versions[r.Key] = r.Version
	}
	for _, name := range names {
		streams = append(streams, catalog.Stream{Name: name, Last: last[name]})
		if version := versions[topic.EndKey(name)]; version != 0 || last[name] != (segment.Pos{}) {
			restarts = append(restarts, topic.End{Last: last[name]}.Put(name, version))
		}
	}
	return streams, restarts, err
}
