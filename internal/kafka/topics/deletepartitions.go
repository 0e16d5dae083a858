package topics

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// deletePage is how many partitions are deleted before the progress is saved. Their journal entry
// reads up to three records for each, which must fit well into topicsStepTime.
const deletePage = 512

// deletePending deletes the rows of up to deletePage pending partitions. It sets each topic's page and obstacle.
func (s *Session) deletePending(ctx context.Context, all deletionBatch) error {
	for _, d := range all {
		d.page, d.obstacle = nil, nil
	}
	marked, err := s.loadMarked(ctx, all)
	marked = where(marked, (*deletionProgress).hasPending)
	if err != nil || len(marked) == 0 {
		return err
	}
	s.closeMarked(marked)
	prefix := s.broker.PrefixCache().Get()
	var paused, pending []string
	for _, d := range marked {
		paused = append(paused, prefix.Streams(d.name))
		for _, i := range d.rec.Pending {
			pending = append(pending, prefix.Stream(d.name, i))
		}
	}
	var deferred map[string]bool
	obstacle, err := s.caller.WithAllRowsOf(ctx, paused, pending, func(ctx context.Context, covered []string) error {
		deferred = marked.choosePages(prefix, covered)
		return s.deletePartitions(ctx, where(marked, (*deletionProgress).hasPage))
	})
	for _, d := range marked {
		if !deferred[d.name] {
			d.obstacle = obstacle
		}
	}
	return err
}

// choosePages gives the first deletePage streams to their topics, and returns the topics of the others.
func (all deletionBatch) choosePages(prefix topic.Prefix, streams []string) (deferred map[string]bool) {
	pages, deferred := map[string][]int32{}, map[string]bool{}
	for i, stream := range streams {
		name, index, _ := prefix.Parse(stream)
		if i < deletePage {
			pages[name] = append(pages[name], index)
		} else {
			deferred[name] = true
		}
	}
	for _, d := range all {
		d.page = pages[d.name]
	}
	return deferred
}

func (all deletionBatch) pageStreams(prefix topic.Prefix) (streams []string) {
	for _, d := range all {
		for _, i := range d.page {
			streams = append(streams, prefix.Stream(d.name, i))
		}
	}
	return streams
}

// confirmPages takes the deleted partitions off the pending lists.
func (s *Session) confirmPages(ctx context.Context, all deletionBatch) error {
	return s.updateMarked(ctx, all, func(d *deletionProgress) {
		d.rec.Pending = slices.DeleteFunc(d.rec.Pending, func(i int32) bool { return slices.Contains(d.page, i) })
	})
}

// deletePartitions deletes the rows of the pages, whose streams are paused, and restarts their offsets.
func (s *Session) deletePartitions(ctx context.Context, all deletionBatch) error {
	prefix := s.broker.PrefixCache().Get()
	// This is read before the topics, so a process that stalls here cannot harm a new topic of the same name.
	ends, err := s.readStoredEnds(ctx, all.pageStreams(prefix))
	if err != nil {
		return err
	}
	// The marks may not be journaled yet, so they are written again. Without them, a rebuild would restart
	// the offsets of a live topic.
	if err := s.updateMarked(ctx, all, func(*deletionProgress) {}); err != nil {
		return err
	}
	names := active(all).pageStreams(prefix)
	streams, restarts := ends.planDeletes(names)
	// The offsets restart first, because the delete would otherwise save the old ends.
	if len(restarts) > 0 {
		_, err = s.broker.State().UpdateState(ctx, restarts...)
	}
	if err == nil {
		err = s.broker.Parts().Streams.DeleteThrough(ctx, streams)
	}
	if log := s.broker.TopicLog(); log != nil {
		for _, name := range names {
			log.Reload(name)
		}
	}
	return err
}

// storedEnds is where some partitions end in the catalog.
type storedEnds struct {
	lastRows map[string]segment.Pos         // by stream
	saved    map[string]catalog.StateRecord // by topic.EndKey
}

func (s *Service) readStoredEnds(ctx context.Context, streams []string) (storedEnds, error) {
	lastRows, err := s.broker.LastRows(ctx, streams)
	if err != nil {
		return storedEnds{}, err
	}
	keys := make([]string, len(streams))
	for i, stream := range streams {
		keys[i] = topic.EndKey(stream)
	}
	saved, err := statetable.GetStates(ctx, s.broker.State(), keys)
	return storedEnds{lastRows, saved}, err
}

// planDeletes returns each partition's last position, and the changes that restart its offsets there.
func (e storedEnds) planDeletes(names []string) (streams []catalog.Stream, restarts []catalog.StateChange) {
	for _, name := range names {
		last, version := e.lastRows[name], e.saved[topic.EndKey(name)].Version
		streams = append(streams, catalog.Stream{Name: name, Last: last})
		if version != 0 || last != (segment.Pos{}) {
			restarts = append(restarts, topic.End{Last: last}.Put(name, version))
		}
	}
	return streams, restarts
}
