package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
)

type (
	fetchedTopic  = kmsg.OffsetFetchResponseGroupTopic
	fetchedOffset = kmsg.OffsetFetchResponseGroupTopicPartition
)

func (c *call) offsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	if req.Version < 8 {
		return c.offsetFetchSingle(ctx, req)
	}
	resp := &kmsg.OffsetFetchResponse{}
	for _, g := range req.Groups {
		if req.Version < 9 {
			g.MemberEpoch = -1
		}
		fetched, err := c.fetchGroupOffsets(ctx, &g, req)
		resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, Topics: fetched, ErrorCode: groupCode(err)})
	}
	return resp
}

// offsetFetchSingle serves the versions that have one group.
func (c *call) offsetFetchSingle(ctx context.Context, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	g := kmsg.OffsetFetchRequestGroup{Group: req.Group, MemberEpoch: -1}
	if req.Topics != nil || req.Version < 2 {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	fetched, err := c.fetchGroupOffsets(ctx, &g, req)
	if broker.IsDenied(err) && req.Version >= 2 {
		return &kmsg.OffsetFetchResponse{ErrorCode: groupCode(err)}
	}
	// Some clients read only the partitions' codes, and would take a missing partition for one
	// without an offset. Version 1 has no other code.
	for i := 0; err != nil && i < len(g.Topics); i++ {
		out := fetchedTopic{Topic: g.Topics[i].Topic}
		for _, index := range g.Topics[i].Partitions {
			out.Partitions = append(out.Partitions, fetchedOffset{Partition: index, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: groupCode(err)})
		}
		fetched = append(fetched, out)
	}
	resp := &kmsg.OffsetFetchResponse{ErrorCode: groupCode(err)}
	for _, t := range fetched {
		out := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) fetchGroupOffsets(ctx context.Context, g *kmsg.OffsetFetchRequestGroup, req *kmsg.OffsetFetchRequest) ([]fetchedTopic, error) {
	byID := req.Version >= 10
	for i := range g.Topics {
		g.Topics[i].Partitions = distinct(g.Topics[i].Partitions, itself)
	}
	fetched, err := withOffsets(ctx, c, func(ctx context.Context, s offsetSession) (_ []fetchedTopic, err error) {
		if g.MemberID != nil || g.MemberEpoch >= 0 {
			if err := s.groups.CheckMember(ctx, g.Group, nullAsEmpty(g.MemberID), g.MemberEpoch); err != nil {
				return nil, err
			}
		}
		var unstable pendingOffsets
		if req.RequireStable {
			if unstable, err = s.groups.Unstable(ctx, g.Group); err != nil {
				return nil, err
			}
		}
		if g.Topics == nil {
			return s.fetchAll(ctx, g.Group, byID, unstable)
		}
		return s.fetchNamed(ctx, g, byID, unstable)
	})
	elements, contents := 0, 0
	for _, t := range fetched {
		for _, p := range t.Partitions {
			elements, contents = elements+1, contents+len(*p.Metadata)
		}
	}
	if err = cmp.Or(err, c.charge(elements, contents)); err != nil {
		return nil, err
	}
	return fetched, nil
}

// pendingOffsets has the partitions whose offset an open transaction may still change.
type pendingOffsets map[topics.Partition]bool

func offsetOf(o *groups.PartitionOffset, code int16, unstable pendingOffsets) fetchedOffset {
	if code == codeNone && unstable[o.Partition] {
		return fetchedOffset{Partition: o.Index, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: codeUnstableOffsetCommit}
	}
	return fetchedOffset{Partition: o.Index, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: new(string(o.Metadata)), ErrorCode: code}
}

func (s offsetSession) fetchAll(ctx context.Context, name string, byID bool, unstable pendingOffsets) (out []fetchedTopic, err error) {
	// The IDs are read first, so that no offset of a deleted topic gets the ID of its successor.
	directory := &topics.Directory{}
	if byID {
		if directory, err = s.topics.Directory(ctx); err != nil {
			return nil, err
		}
	}
	offsets, err := s.groups.AllOffsets(ctx, name)
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			out = append(out, fetchedTopic{Topic: o.Topic, TopicID: directory.ByName[o.Topic].UUID()})
		}
		t := &out[len(out)-1]
		t.Partitions = append(t.Partitions, offsetOf(&o, codeNone, unstable))
	}
	return out, err
}

func (s offsetSession) fetchNamed(ctx context.Context, g *kmsg.OffsetFetchRequestGroup, byID bool, unstable pendingOffsets) (out []fetchedTopic, err error) {
	var wanted []topics.Partition
	ids := map[string]topics.UUID{}
	for _, t := range g.Topics {
		if byID {
			if t.Topic, err = s.nameOf(ctx, t.TopicID, ids); err != nil {
				return nil, err
			}
		}
		for _, index := range t.Partitions {
			wanted = append(wanted, topics.Partition{Topic: t.Topic, Index: index})
		}
	}
	offsets, results, err := s.groups.FetchOffsetsOf(ctx, g.Group, wanted, ids)
	if err != nil {
		return nil, err
	}
	i, encoded := 0, map[topics.Partition]fetchedOffset{} // a repeated topic must not copy its metadata
	for _, t := range g.Topics {
		fetched := fetchedTopic{Topic: t.Topic, TopicID: t.TopicID}
		for range t.Partitions {
			if _, ok := encoded[wanted[i]]; !ok {
				encoded[wanted[i]] = offsetOf(&offsets[i], offsetCode(nil, results, i), unstable)
			}
			fetched.Partitions = append(fetched.Partitions, encoded[wanted[i]])
			i++
		}
		out = append(out, fetched)
	}
	return out, nil
}
