package group

import (
	"encoding/binary"
	"maps"
)

// ConsumerType is the protocol type of consumers. The metadata of other types is opaque.
const ConsumerType = "consumer"

// subscription returns the topics in a consumer's metadata. Every version of it begins with a
// 16-bit version, a 32-bit count, and that many names with 16-bit lengths.
func subscription(metadata []byte) (topics map[string]bool, ok bool) {
	if len(metadata) < 6 {
		return nil, false
	}
	topics, rest := map[string]bool{}, metadata[6:]
	for range binary.BigEndian.Uint32(metadata[2:]) {
		if len(rest) < 2 {
			return nil, false
		}
		end := 2 + int(binary.BigEndian.Uint16(rest))
		if len(rest) < end {
			return nil, false
		}
		topics[string(rest[2:end])], rest = true, rest[end:]
	}
	return topics, true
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
