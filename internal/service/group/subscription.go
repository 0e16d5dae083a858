package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// ConsumerType is the protocol type of consumers. The metadata of other types is opaque.
const ConsumerType = "consumer"

// subscription returns the topics in a consumer's metadata. Every version of it begins with a
// 16-bit version, a 32-bit count, and that many names with 16-bit lengths.
func subscription(metadata []byte) (topics map[string]bool, ok bool) {
	return topicList(metadata, false)
}

// topicList also reads an assignment, in which a 32-bit count and that many 32-bit partitions follow each name.
func topicList(data []byte, assignment bool) (topics map[string]bool, ok bool) {
	if len(data) < 6 {
		return nil, false
	}
	topics, rest := map[string]bool{}, data[6:]
	for range binary.BigEndian.Uint32(data[2:]) {
		if len(rest) < 2 {
			return nil, false
		}
		end := 2 + int(binary.BigEndian.Uint16(rest))
		if len(rest) < end {
			return nil, false
		}
		topics[string(rest[2:end])], rest = true, rest[end:]
		if assignment {
			if len(rest) < 4 || int64(len(rest)/4) <= int64(binary.BigEndian.Uint32(rest)) {
				return nil, false
			}
			rest = rest[4+4*binary.BigEndian.Uint32(rest):]
		}
	}
	return topics, true
}

func (g *Group) topicsOf(assignment []byte) (topics map[string]bool) {
	if g.protocolType == ConsumerType {
		topics, _ = topicList(assignment, true)
	}
	return topics
}

// AssignedTopics returns the topics in which members have partitions or are about to get some, in order.
func (g *Group) AssignedTopics() []string {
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
