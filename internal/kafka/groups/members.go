package groups

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
)

// compressFrom is the size from which the members are stored in gzip. Every step of a rebalance rewrites them.
const compressFrom = 32 << 10

// storedMembers is the record of a group's members, with their topics.
type storedMembers struct {
	membership.Snapshot
	// Consumers replaces Members under the consumer protocol, so release 0.3.0 sees an empty group.
	Consumers []membership.Member  `json:"consumers,omitempty"`
	Topics    map[string]usedTopic `json:"topics,omitempty"`
}

func encodeMembers(s storedMembers) []byte {
	if s.Plan != nil {
		s.Consumers, s.Members = s.Members, nil
	}
	value, _ := json.Marshal(&s) // no field can fail to encode
	if len(value) < compressFrom {
		return value
	}
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid, and a buffer takes every write
	_, _ = w.Write(value)
	_ = w.Close()
	return out.Bytes()
}

// decodeMembers returns the zero value for an unreadable record.
func decodeMembers(value []byte) (s storedMembers) {
	if r, err := gzip.NewReader(bytes.NewReader(value)); err == nil {
		if value, err = io.ReadAll(io.LimitReader(r, maxCoordinatorBytes)); err != nil {
			return s
		}
	}
	if json.Unmarshal(value, &s) != nil {
		return storedMembers{}
	}
	if s.Plan != nil {
		s.Members, s.Consumers = s.Consumers, nil
	}
	return s
}

// readMembers returns no members if their record is missing or unreadable. They then join again.
func (c *Coordinator) readMembers(ctx context.Context, h *groupHead) (s storedMembers, _ error) {
	if h.version != 0 {
		r, err := c.broker.State().GetState(ctx, groupKey(groupMembersPrefix, h.name))
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return s, err
		}
		s = decodeMembers(r.Value)
	}
	if !h.EmptySince.IsZero() || len(s.Members) == 0 {
		if s.Snapshot = (membership.Snapshot{Generation: h.Generation, ProtocolType: h.ProtocolType}); h.AssignmentEpoch != 0 {
			s.Plan = &membership.Plan{Epoch: h.AssignmentEpoch}
		}
	}
	return s, nil
}

// writeMembers needs the turn.
func (c *Coordinator) writeMembers(ctx context.Context, g *loadedGroup, s *membership.Snapshot) error {
	g.head.ProtocolType, g.head.Generation, g.head.AssignmentEpoch, g.head.EmptySince = s.ProtocolType, s.Generation, 0, time.Time{}
	if s.Plan != nil {
		g.head.AssignmentEpoch = s.Plan.Epoch
	}
	if g.head.Members = len(s.Members); len(s.Members) == 0 {
		g.head.EmptySince = time.Now()
	}
	g.noteAssigned(s)
	return c.writeGroup(ctx, g, g.putMembers(*s))
}

// putMembers stores no members if they do not fit a record. The group still works, but rebalances
// when its coordinator moves. The turn is held.
func (g *loadedGroup) putMembers(s membership.Snapshot) catalog.StateChange {
	change := deleteRecord(groupKey(groupMembersPrefix, g.name))
	if value := encodeMembers(storedMembers{Snapshot: s, Topics: g.used}); len(s.Members)+len(g.used) > 0 && len(value) <= catalog.MaxStateValue {
		change.Value, change.Delete = value, false
	}
	return change
}
