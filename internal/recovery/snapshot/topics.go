package snapshot

import (
	"encoding/json"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// topicVersion is the part of a topic's record that decides which rows the topic can have.
type topicVersion struct {
	name       string
	identity   topicIdentity // zero if the topic was deleted
	partitions int32
}

type topicIdentity struct {
	id, cleanupPolicy, importState string
}

func topicVersionOf(state journal.State) (topicVersion, bool) {
	name, isTopic := strings.CutPrefix(string(state.Key), topic.TopicKeys)
	if !isTopic || state.Deleted {
		return topicVersion{name: name}, isTopic
	}
	var record struct {
		ID         string                     `json:"id"`
		Partitions int32                      `json:"partitions"`
		Configs    map[string]json.RawMessage `json:"configs"`
		Import     json.RawMessage            `json:"import"`
	}
	if json.Unmarshal(state.Value, &record) != nil {
		record.ID = string(state.Value) // any change of an unreadable record counts
	}
	identity := topicIdentity{record.ID, string(record.Configs["cleanup.policy"]), string(record.Import)}
	return topicVersion{name, identity, record.Partitions}, true
}

// topicChanges compares the topics in a snapshot's journal with those in later records.
type topicChanges struct {
	known   map[string]topicVersion
	deleted map[string]segment.Pos // by stream, where its last known delete ends

	changedFrom  map[string]int32       // by topic, the first partition that was created, changed or removed later
	deletedLater map[string]segment.Pos // by stream, where the rows of the known topic end
}

func (r *round) topicChanges(later []Object) *topicChanges {
	c := &topicChanges{map[string]topicVersion{}, map[string]segment.Pos{}, map[string]int32{}, map[string]segment.Pos{}}
	for _, o := range r.journal {
		c.addKnown(r.notes[o])
	}
	for _, o := range later {
		c.addLater(r.notes[o])
	}
	return c
}

func (c *topicChanges) addKnown(note *recordNote) {
	for _, version := range note.topics {
		c.known[version.name] = version
	}
	for _, trim := range note.deletes {
		if c.deleted[trim.Name].Less(trim.LiveFrom) {
			c.deleted[trim.Name] = trim.LiveFrom
		}
	}
}

// addLater follows the order of a topic's life: it is created, its rows are deleted, and its record is removed.
func (c *topicChanges) addLater(note *recordNote) {
	for _, version := range note.topics {
		if version.partitions > 0 {
			c.compare(version)
		}
	}
	for _, trim := range note.deletes {
		_, seen := c.deletedLater[trim.Name]
		isNew := c.deleted[trim.Name].Less(trim.LiveFrom)
		if isNew && !seen && !c.hasChanged(trim.Name) {
			c.deletedLater[trim.Name] = trim.LiveFrom
		}
	}
	for _, version := range note.topics {
		if version.partitions <= 0 {
			c.changedFrom[version.name] = 0
		}
	}
}

func (c *topicChanges) compare(later topicVersion) {
	known := c.known[later.name]
	_, changed := c.changedFrom[later.name]
	if later.identity != known.identity {
		c.changedFrom[later.name] = 0
	} else if !changed && later.partitions > known.partitions {
		c.changedFrom[later.name] = known.partitions
	}
}

func (c *topicChanges) empty() bool { return len(c.changedFrom)+len(c.deletedLater) == 0 }

func (c *topicChanges) hasChanged(stream string) bool {
	name, partition, isPartition := topic.PrefixOf(stream).Parse(stream)
	from, changed := c.changedFrom[name]
	return isPartition && changed && partition >= from
}

// mayPrecede reports whether a change may precede a chunk's last row, which then belongs to a topic that the snapshot lacks.
func (c *topicChanges) mayPrecede(chunk segment.Chunk) bool {
	last := segment.Pos{Epoch: chunk.Epoch, Seq: chunk.Last}
	if end, deleted := c.deletedLater[chunk.Stream]; deleted {
		return !last.Less(end)
	}
	return c.hasChanged(chunk.Stream) && !last.Less(c.deleted[chunk.Stream])
}
