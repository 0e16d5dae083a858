package sim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// classicMember uses JoinGroup and SyncGroup, with eager rebalancing.
type classicMember struct {
	*member
	id         membership.Identity
	generation int32
	stable     bool
	missing    []string // the topics that did not exist when it assigned partitions as the leader
}

func (m *classicMember) identity() (membership.Identity, int32) { return m.id, m.generation }

func (m *classicMember) heartbeat() {
	if id, generation := m.identity(); m.stable {
		err := m.do("heartbeat", groupName, func(ctx context.Context, t *topicServer) error {
			return t.groups().Heartbeat(ctx, groupName, id, generation)
		})
		created := slices.ContainsFunc(m.missing, func(name string) bool { return m.p.sim.check.topicNow(name).live() })
		switch {
		case chainread.IsAny(err, membership.ErrUnknownMember, membership.ErrGeneration):
			m.p.hit("group member fenced")
		case created || errors.Is(err, membership.ErrRebalancing):
			m.p.hit("group rebalance")
			m.commit()
		default:
			return
		}
	}
	m.own(nil)
	err := m.join()
	if errors.Is(err, membership.ErrUnknownMember) {
		m.id = membership.Identity{}
		err = m.join()
	}
	if errors.Is(err, membership.ErrMemberIDRequired) {
		err = m.join()
	}
	m.stable = err == nil
}

func (m *classicMember) join() error {
	j := membership.Join{ProtocolType: membership.ConsumerType, RequireID: true, Member: membership.Member{
		Identity: m.id, ClientID: m.p.name, SessionTimeout: 10*time.Second + m.p.sim.cfg.slow.patience, RebalanceTimeout: 6*time.Second + m.p.sim.cfg.slow.patience,
		Protocols: []membership.Protocol{{Name: "range", Metadata: encodeSubscription()}},
	}}
	joined, err := send(m.topicClient, "join", groupName, func(ctx context.Context, t *topicServer) (membership.Joined, error) {
		return t.groups().JoinGroup(ctx, groupName, j)
	})
	if m.id.MemberID = cmp.Or(joined.MemberID, m.id.MemberID); err != nil {
		return err
	}
	m.generation, m.missing = joined.Generation, nil
	req := membership.Sync{Identity: m.id, Generation: m.generation}
	if len(joined.Members) > 0 {
		if req.Assignments, err = m.assign(joined.Members); err != nil {
			return err
		}
	}
	synced, err := send(m.topicClient, "sync", groupName, func(ctx context.Context, t *topicServer) (membership.Synced, error) {
		return t.groups().SyncGroup(ctx, groupName, req)
	})
	if err == nil {
		m.own(decodeAssignment(synced.Assignment))
	}
	return err
}

// assign gives each partition of the existing topics to a random member.
func (m *classicMember) assign(members []membership.Member) (map[string][]byte, error) {
	metadata, err := send(m.topicClient, "metadata", groupName, func(ctx context.Context, t *topicServer) (topics.Metadata, error) {
		return t.topics().Metadata(ctx, topics.MetadataQuery{Topics: topicNames})
	})
	shares := make([][]topics.Partition, len(members))
	for _, t := range metadata.Topics {
		if t.Err != nil {
			m.missing = append(m.missing, t.Name)
		}
		for index := range t.Leaders {
			i := m.rng.IntN(len(members))
			shares[i] = append(shares[i], topics.Partition{Topic: t.Name, Index: int32(index)})
		}
	}
	assignments := map[string][]byte{}
	for i := range members {
		assignments[members[i].MemberID] = encodeAssignment(shares[i])
	}
	return assignments, err
}

func (m *classicMember) leave() {
	id := m.id
	_ = m.do("leave", groupName, func(ctx context.Context, t *topicServer) error { // otherwise its session ends
		_, err := t.groups().LeaveGroup(ctx, groupName, []membership.Identity{id})
		return err
	})
}

// The coordinator reads subscriptions and assignments, so they have version 0 of Kafka's format.

var be = binary.BigEndian

func encodeTopics(after func(b []byte, name string) []byte, names []string) []byte {
	b := be.AppendUint32([]byte{0, 0}, uint32(len(names)))
	for _, name := range names {
		b = after(append(be.AppendUint16(b, uint16(len(name))), name...), name)
	}
	return be.AppendUint32(b, 0) // no user data
}

func encodeSubscription() []byte {
	return encodeTopics(func(b []byte, _ string) []byte { return b }, topicNames)
}

func encodeAssignment(parts []topics.Partition) []byte {
	indexes := map[string][]byte{}
	for _, p := range parts {
		indexes[p.Topic] = be.AppendUint32(indexes[p.Topic], uint32(p.Index))
	}
	return encodeTopics(func(b []byte, name string) []byte {
		return append(be.AppendUint32(b, uint32(len(indexes[name])/4)), indexes[name]...)
	}, sortedKeys(indexes))
}

func decodeAssignment(data []byte) (parts []topics.Partition) {
	if len(data) == 0 {
		return nil
	}
	b := bytes.NewBuffer(data[2:])
	for range be.Uint32(b.Next(4)) {
		name := string(b.Next(int(be.Uint16(b.Next(2)))))
		for range be.Uint32(b.Next(4)) {
			parts = append(parts, topics.Partition{Topic: name, Index: int32(be.Uint32(b.Next(4)))})
		}
	}
	return parts
}
