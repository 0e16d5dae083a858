package groups

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// positions is what one connection has last fetched, or committed without being a member. Such a
// client cannot be evicted when its topic is created again, and only its connection identifies it.
type positions map[uint64]position

type position struct {
	topic  uint64 // a hash of its ID
	offset int64
}

// Client is a connection's memory between requests. It is not safe for concurrent use.
type Client struct{ positions positions }

// maxPositions bounds that memory.
const maxPositions = topics.MaxPartitions

// Session returns a session whose commits are also checked against the client's earlier requests.
func (c *Client) Session(s *Session) *Session {
	if c.positions == nil {
		c.positions = positions{}
	}
	return &Session{s.Coordinator, s.caller, c.positions}
}

func positionKey(name string, p topics.Partition) uint64 {
	return xxhash.Sum64(fmt.Appendf(nil, "%d/%s/%s", p.Index, p.Topic, name))
}

func (p positions) note(name string, offsets []PartitionOffset, t *offsetTargets) {
	for i, o := range offsets {
		if p == nil || t.results[i] != nil {
			continue
		}
		key := positionKey(name, o.Partition)
		if delete(p, key); o.Offset > 0 && len(p) < maxPositions {
			p[key] = position{xxhash.Sum64String(t.topics[o.Topic].ID), o.Offset}
		}
	}
}

// refuseContinued refuses the offsets that continue from a position in an earlier topic.
func (p positions) refuseContinued(name string, offsets []PartitionOffset, t *offsetTargets) {
	for i, o := range offsets {
		was, known := p[positionKey(name, o.Partition)]
		if known && t.results[i] == nil && was.topic != xxhash.Sum64String(t.topics[o.Topic].ID) && o.Offset >= was.offset {
			t.results[i] = oldPosition(o)
		}
	}
}

func oldPosition(o PartitionOffset) error {
	return fmt.Errorf("offset %d is from before topic %q was created again: %w", o.Offset, o.Topic, membership.ErrGeneration)
}
