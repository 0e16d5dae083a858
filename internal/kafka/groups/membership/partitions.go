package membership

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
)

// TopicID distinguishes a topic from an earlier one of the same name.
type TopicID [16]byte

// MarshalText returns the ID in hex.
func (id TopicID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText is the inverse of MarshalText.
func (id *TopicID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(id) {
		return hex.ErrLength
	}
	_, err := hex.Decode(id[:], text)
	return err
}

// Partition is one partition of a topic.
type Partition struct {
	Topic TopicID
	Index int32
}

// Partitions is a set. Among those that a member holds, each value is the epoch in which it got the
// partition. A member's sets are replaced and never modified, so snapshots may share them.
type Partitions map[Partition]int32

// partitionBytes is roughly the memory of an element.
const partitionBytes = 64

// Has reports whether the set has a partition.
func (s Partitions) Has(p Partition) bool {
	_, ok := s[p]
	return ok
}

// Union returns a new set with the partitions of both.
func (s Partitions) Union(other Partitions) Partitions {
	out := make(Partitions, len(s)+len(other))
	maps.Copy(out, s)
	maps.Copy(out, other)
	return out
}

func (s Partitions) some(f func(Partition) bool) bool {
	for p := range s {
		if f(p) {
			return true
		}
	}
	return false
}

func (s Partitions) split(f func(Partition) bool) (yes, no Partitions) {
	yes, no = Partitions{}, Partitions{}
	for p, epoch := range s {
		if f(p) {
			yes[p] = epoch
		} else {
			no[p] = epoch
		}
	}
	return yes, no
}

// TopicPartitions is the part of a set in one topic.
type TopicPartitions struct {
	Topic   TopicID
	Indexes []int32
}

// ByTopic returns the set in order.
func (s Partitions) ByTopic() (out []TopicPartitions) {
	indexes := map[TopicID][]int32{}
	for p := range s {
		indexes[p.Topic] = append(indexes[p.Topic], p.Index)
	}
	for id, list := range indexes {
		slices.Sort(list)
		out = append(out, TopicPartitions{id, list})
	}
	slices.SortFunc(out, func(a, b TopicPartitions) int { return bytes.Compare(a.Topic[:], b.Topic[:]) })
	return out
}

// MarshalJSON maps each topic to pairs of index and epoch.
func (s Partitions) MarshalJSON() ([]byte, error) {
	pairs := map[TopicID][][2]int32{}
	for _, t := range s.ByTopic() {
		for _, index := range t.Indexes {
			pairs[t.Topic] = append(pairs[t.Topic], [2]int32{index, s[Partition{t.Topic, index}]})
		}
	}
	return json.Marshal(pairs)
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (s *Partitions) UnmarshalJSON(data []byte) error {
	var pairs map[TopicID][][2]int32
	err := json.Unmarshal(data, &pairs)
	*s = Partitions{}
	for id, list := range pairs {
		for _, pair := range list {
			(*s)[Partition{id, pair[0]}] = pair[1]
		}
	}
	return err
}
