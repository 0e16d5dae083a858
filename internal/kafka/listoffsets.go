package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// These special timestamps ask about tiered storage. The answers are those of a topic without it.
const (
	earliestLocal         = -4
	latestTiered          = -5
	earliestPendingUpload = -6
)

// timestampVersions has the first version of ListOffsets that knows each special timestamp.
var timestampVersions = map[int64]int16{topics.Latest: 0, topics.Earliest: 0, topics.LargestTime: 7, earliestLocal: 8, latestTiered: 9, earliestPendingUpload: 11}

func (c *call) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	var all, valid []*topics.OffsetLookup
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			l := &topics.OffsetLookup{Partition: topics.Partition{Topic: t.Topic, Index: p.Partition}, Timestamp: p.Timestamp, Committed: req.IsolationLevel == readCommitted}
			all = append(all, l)
			switch since, known := timestampVersions[p.Timestamp]; {
			case p.Timestamp < 0 && (!known || req.Version < since):
				denied := c.session.RequireACL(acl.Describe, acl.Resource{Type: acl.Topic, Name: t.Topic})
				l.Err = cmp.Or(denied, refuse(codeUnsupportedVersion, "ListOffsets version %d has no timestamp %d", req.Version, p.Timestamp))
				continue
			case p.Timestamp == earliestLocal:
				l.Timestamp = topics.Earliest
			case p.Timestamp < earliestLocal: // only checks the partition
				l.Timestamp = topics.Latest
			}
			valid = append(valid, l)
		}
	}
	if req.Version == 0 {
		c.listOldOffsets(ctx, valid)
	} else {
		c.topics().ListOffsets(ctx, valid)
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range req.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, part := all[0], kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
			part.ErrorCode = c.conn.server.report(kmsg.ListOffsets, t.Topic, readCode(l.Err), l.Err)
			if l.Err == nil && p.Timestamp >= earliestLocal {
				if part.Offset, part.Timestamp = l.Offset, l.RecordTime; p.MaxNumOffsets > 0 {
					part.OldStyleOffsets = []int64{l.Offset}
				}
			}
			out.Partitions, all = append(out.Partitions, part), all[1:]
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// listOldOffsets serves version 0, which returns the end for a time after the last record. It reads
// the ends first, so that a consumer skips no record that arrives in between.
func (c *call) listOldOffsets(ctx context.Context, lookups []*topics.OffsetLookup) {
	ends := make([]*topics.OffsetLookup, len(lookups))
	for i, l := range lookups {
		ends[i] = &topics.OffsetLookup{Partition: l.Partition, Timestamp: topics.Latest}
	}
	c.topics().ListOffsets(ctx, ends)
	c.topics().ListOffsets(ctx, lookups)
	for i, l := range lookups {
		if l.Err == nil && l.Offset < 0 {
			*l = *ends[i]
		}
	}
}
