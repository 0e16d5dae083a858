package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/groups"
	"github.com/strandline/strandline/internal/service/topics"
)

func (c *call) offsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	commit := groups.Commit{Identity: identity(req.MemberID, req.InstanceID), Generation: req.Generation}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if req.Version < 6 {
				p.LeaderEpoch = -1
			}
			commit.Offsets = append(commit.Offsets, groups.PartitionOffset{
				Partition:       topics.Partition{Topic: t.Topic, Index: p.Partition},
				CommittedOffset: groups.CommittedOffset{Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: []byte(nullAsEmpty(p.Metadata))},
			})
		}
	}
	results, err := c.groups().CommitOffsets(ctx, req.Group, commit)
	resp, i := &kmsg.OffsetCommitResponse{}, 0
	for _, t := range req.Topics {
		out := kmsg.OffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: offsetCode(err, results, i)})
			i++
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (c *call) offsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	var wanted []topics.Partition
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			wanted = append(wanted, topics.Partition{Topic: t.Topic, Index: index})
		}
	}
	wanted = distinct(wanted, itself)
	var offsets []groups.PartitionOffset
	var results []error
	var err error
	if req.Topics == nil && req.Version >= 2 {
		offsets, err = c.groups().AllOffsets(ctx, req.Group)
		results = make([]error, len(offsets))
	} else {
		offsets, results, err = c.groups().FetchOffsets(ctx, req.Group, wanted)
	}
	contents := 0
	for i := range offsets {
		contents += len(offsets[i].Metadata)
	}
	// Some clients read only the partitions' codes, and would take a missing partition for one
	// without an offset. Version 1 has no other code.
	if err = cmp.Or(err, c.charge(len(offsets), contents)); err != nil {
		offsets = nil
		for _, p := range wanted {
			offsets = append(offsets, groups.PartitionOffset{Partition: p, CommittedOffset: groups.CommittedOffset{Offset: -1, LeaderEpoch: -1}})
		}
	}
	resp := &kmsg.OffsetFetchResponse{ErrorCode: groupCode(err)}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			resp.Topics = append(resp.Topics, kmsg.OffsetFetchResponseTopic{Topic: o.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition{
			Partition: o.Index, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: new(string(o.Metadata)), ErrorCode: offsetCode(err, results, i),
		})
	}
	return resp
}

func (c *call) offsetDelete(ctx context.Context, req *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	var partitions []topics.Partition
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			partitions = append(partitions, topics.Partition{Topic: t.Topic, Index: p.Partition})
		}
	}
	results, err := c.groups().DeleteOffsets(ctx, req.Group, partitions)
	resp, i := &kmsg.OffsetDeleteResponse{ErrorCode: groupCode(err)}, 0
	if err != nil {
		return resp
	}
	for _, t := range req.Topics {
		out := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: offsetCode(nil, results, i)})
			i++
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
