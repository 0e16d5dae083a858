package exportsource

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// ofStreams returns a finding for each certainty that has streams.
func ofStreams(cause StaleCause, streams map[Certainty][]string, messages map[Certainty]string) (stale []Stale) {
	for _, certainty := range slices.Sorted(maps.Keys(streams)) {
		stale = append(stale, Stale{Cause: cause, Certainty: certainty, Message: messages[certainty], Streams: streams[certainty]})
	}
	return stale
}

// checkUndeletes reports each undelete into a selected stream once. With Query.Topic, checkTopic does.
func (r *run) checkUndeletes(ctx context.Context) ([]Stale, error) {
	// An earlier run may have seen an announcement before its stream existed.
	hasNews := r.undeletes.HasNews(r.cursor.Undeletes) || r.undeletes.HasAnnouncements()
	if r.query.Topic != "" || !hasNews && !r.hasPartitions {
		return nil, nil
	}
	streams, topics := map[Certainty][]string{}, map[string]bool{}
	for e := range r.listing.all {
		name, _, isPartition := r.topics.Parse(e.Name)
		switch {
		case isPartition:
			if r.startsOver(&e) {
				topics[name] = true
			}
		case !hasNews:
		case r.undeletes.Added(e.Name, r.cursor.Undeletes):
			streams[Certain] = append(streams[Certain], e.Name)
		case !r.startsOver(&e):
		case r.undeletes.MayHaveMissed(e.Name, r.cursor.Undeletes), r.undeletes.Announced(e.Name):
			streams[Possible] = append(streams[Possible], e.Name)
		}
	}
	partitions, err := r.undeletedPartitions(ctx, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		return nil, err
	}
	if len(partitions) > 0 {
		streams[Certain] = append(streams[Certain], partitions...)
	}
	stale := ofStreams(Undeleted, streams, map[Certainty]string{
		Certain:  "an undelete copied rows into exported streams at new positions, so continuing would repeat them",
		Possible: "an undelete may have copied rows into exported streams at new positions, so continuing could repeat them",
	})
	for i := range stale {
		stale[i].Inherited = slices.ContainsFunc(stale[i].Streams, r.inherits)
	}
	return stale, nil
}

// inherits reports whether a reshard has moved a stream to this part, and its name may have had rows before its live ones.
func (r *run) inherits(name string) bool {
	owned := func(c *chainRead) bool { return r.query.owns(name, c.shards) }
	foreign := slices.IndexFunc(r.chains, func(c *chainRead) bool { return !owned(c) })
	if foreign < 0 || !slices.ContainsFunc(r.chains[foreign:], owned) {
		return false
	}
	_, known := r.cursor.Streams.get(name)
	now, _ := r.listing.get(name)
	return known || forgotten.IsResumed(now.LiveFrom) || r.horizon.UnpurgedEnd(name) != segment.Pos{}
}

// undeletedPartitions returns the streams of those topics that are copies which the cursor does not have yet.
func (r *run) undeletedPartitions(ctx context.Context, topics []string) (streams []string, _ error) {
	for page := range slices.Chunk(topics, catalog.MaxPage) {
		keys := make([]string, len(page))
		for i, name := range page {
			keys[i] = topic.TopicKeys + name
		}
		records, err := statetable.GetStates(ctx, r.catalog, keys)
		if err != nil {
			return nil, fmt.Errorf("look up the selected topics: %w", err)
		}
		for i, name := range page {
			var record struct {
				ID         string           `json:"id"`
				Partitions int32            `json:"partitions"`
				Import     importwire.State `json:"import"`
			}
			if err := statetable.Decode(records[keys[i]], &record); err != nil {
				return nil, err
			}
			if !forgotten.IsUndelete(record.Import.Source) || slices.Contains(r.cursor.UndeletedTopics, record.ID) {
				continue
			}
			r.cursor.UndeletedTopics = append(r.cursor.UndeletedTopics, record.ID)
			for partition := range record.Partitions {
				streams = append(streams, r.topics.Stream(name, partition))
			}
		}
	}
	return streams, nil
}
