package membership

import (
	"maps"
	"slices"
	"time"
)

// ConsumerType is the protocol type of consumers. The metadata of other types is opaque.
const ConsumerType = "consumer"

// subscription returns the topics in a consumer's metadata.
func subscription(metadata []byte) (topics map[string]bool, ok bool) {
	return topicList(metadata, false)
}

func (g *Group) topicsOf(assignment []byte) (topics map[string]bool) {
	if g.protocolType == ConsumerType {
		topics, _ = topicList(assignment, true)
	}
	return topics
}

// AssignedTopics returns the topics in which members have partitions or are about to get some, in order.
func (g *Group) AssignedTopics() []string {
	if g.plan != nil {
		return sortedSet(slices.Collect(maps.Values(g.plan.Names)))
	}
	topics := map[string]bool{}
	for _, m := range g.members {
		maps.Copy(topics, g.topicsOf(m.held))
		maps.Copy(topics, g.topicsOf(m.Assignment))
	}
	return slices.Sorted(maps.Keys(topics))
}

// Evict removes the members that may have a position in a topic. Unlike a rebalance, that makes
// every client discard its positions without committing them.
func (g *Group) Evict(now time.Time, topic string) {
	for _, m := range slices.Clone(g.members) {
		if g.topicsOf(m.held)[topic] {
			g.remove(m)
			g.prepare(now)
		}
	}
	g.completeJoin(now)
}

// sameTopics reports whether a restarted consumer can keep its assignment. The rest of its
// metadata, such as the partitions that it owns, changes with every restart.
func (g *Group) sameTopics(before, after *Member) bool {
	was, _ := before.Metadata(g.protocol)
	is, _ := after.Metadata(g.protocol)
	a, _ := subscription(was)
	b, _ := subscription(is)
	return g.protocolType != ConsumerType || maps.Equal(a, b)
}

// Subscriptions returns the topics that the members are known to consume, and whether that is all.
func (s *Snapshot) Subscriptions() (topics map[string]bool, known bool) {
	topics, known = map[string]bool{}, true
	for _, m := range s.Members {
		for _, name := range m.topics() {
			topics[name] = true
		}
		for _, p := range m.Protocols {
			if own, ok := subscription(p.Metadata); ok && s.ProtocolType == ConsumerType {
				maps.Copy(topics, own)
			} else {
				known = false
			}
		}
	}
	return topics, known
}

// Coverage returns the partitions that the members are assigned, by topic. Nil means all of them.
func (s *Snapshot) Coverage() map[string]map[int32]bool {
	topics := map[string]map[int32]bool{}
	if s.Plan != nil {
		for _, name := range s.Plan.Names {
			topics[name] = nil
		}
		return topics
	}
	for i := 0; s.ProtocolType == ConsumerType && i < len(s.Members); i++ {
		assigned, _ := decodeAssignment(s.Members[i].Assignment) // an assignor's own data does not matter here
		for name, indexes := range assigned {
			for _, index := range indexes {
				if topics[name] == nil {
					topics[name] = map[int32]bool{}
				}
				topics[name][index] = true
			}
		}
	}
	return topics
}

// PartitionsOf returns a member's partitions by topic. It is empty if the assignment is opaque.
func (s *Snapshot) PartitionsOf(m *Member) map[string][]int32 {
	byName := map[string][]int32{}
	if s.Plan != nil {
		for _, t := range m.Held().ByTopic() {
			byName[s.Plan.Names[t.Topic]] = t.Indexes
		}
	} else if _, ok := topicList(m.Assignment, true); ok && s.ProtocolType == ConsumerType {
		byName, _ = decodeAssignment(m.Assignment) // the assignor's own data does not matter here
	}
	maps.DeleteFunc(byName, func(_ string, indexes []int32) bool { return len(indexes) == 0 })
	for _, indexes := range byName {
		slices.Sort(indexes)
	}
	return byName
}
