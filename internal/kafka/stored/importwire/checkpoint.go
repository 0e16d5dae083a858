package importwire

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// CheckpointConfig is the topic config whose value is a Checkpoint. Release 0.5.0 refuses it.
const CheckpointConfig = "strandline.import.checkpoint"

// Checkpoint records how far the holes of a copy have been checked against its source.
type Checkpoint struct {
	// TopicID is the copy's, so that a checkpoint never applies to a later topic of the same name.
	TopicID [16]byte
	// Offsets has the first unchecked offset of each partition.
	Offsets []int64
}

// String returns the value of CheckpointConfig: the ID in hexadecimal and the offsets, separated by spaces.
func (c Checkpoint) String() string {
	text := hex.AppendEncode(nil, c.TopicID[:])
	for _, offset := range c.Offsets {
		text = strconv.AppendInt(append(text, ' '), offset, 10)
	}
	return string(text)
}

// ParseCheckpoint is the inverse of String. A checkpoint has at least one offset.
func ParseCheckpoint(text string) (c Checkpoint, _ error) {
	invalid := fmt.Errorf("%s=%.64q is not a checkpoint; only strandline topics import sets it", CheckpointConfig, text)
	first, rest, _ := strings.Cut(text, " ")
	id, err := hex.DecodeString(first)
	if err != nil || len(id) != len(c.TopicID) {
		return Checkpoint{}, invalid
	}
	copy(c.TopicID[:], id)
	for field := range strings.SplitSeq(rest, " ") {
		offset, err := strconv.ParseInt(field, 10, 64)
		if err != nil || offset < 0 {
			return Checkpoint{}, invalid
		}
		c.Offsets = append(c.Offsets, offset)
	}
	return c, nil
}

// Offset returns the first unchecked offset of a partition, which is 0 if the checkpoint does not cover it.
func (c Checkpoint) Offset(topicID [16]byte, partition int32) int64 {
	if topicID != c.TopicID || int(partition) >= len(c.Offsets) {
		return 0
	}
	return c.Offsets[partition]
}
