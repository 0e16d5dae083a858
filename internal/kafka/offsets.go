package kafka

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// offsetSession is what a request for offsets works with.
type offsetSession struct {
	groups *groups.Session
	topics *topics.Session
}

// nameOf adds a topic to the IDs that the service verifies. An unknown ID gets the empty name.
func (s offsetSession) nameOf(ctx context.Context, id topics.UUID, ids map[string]topics.UUID) (string, error) {
	name, err := s.topics.NameOf(ctx, id)
	if other, ok := ids[name]; errors.Is(err, topics.ErrNoTopicID) || err == nil && ok && other != id {
		name, err = "", nil
	}
	ids[name] = id
	return name, err
}

// requestedRetention is zero unless the client sets one, which only versions 2 to 4 can.
func requestedRetention(req *kmsg.OffsetCommitRequest) time.Duration {
	const longest = math.MaxInt64 / int64(time.Millisecond)
	return time.Duration(min(max(req.RetentionTimeMillis, 0), longest)) * time.Millisecond
}

func (s offsetSession) commit(ctx context.Context, req *kmsg.OffsetCommitRequest, attempt *commitAttempt) (_ []error, err error) {
	commit := groups.Commit{
		Identity: identity(req.MemberID, req.InstanceID), Generation: req.Generation,
		TopicIDs: map[string]topics.UUID{}, ClassicOnly: req.Version < 9, Retention: requestedRetention(req),
		ImportSources: map[string]string{},
	}
	for _, t := range req.Topics {
		if req.Version >= 10 {
			if t.Topic, err = s.nameOf(ctx, t.TopicID, commit.TopicIDs); err != nil {
				return nil, err
			}
		}
		if source, found := importSource(&t.UnknownTags); found {
			commit.ImportSources[t.Topic] = source
		}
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
	store := func() ([]error, error) { return s.groups.CommitOffsets(ctx, req.Group, commit) }
	return attempt.storeOnce(store, func() bool { return s.hasOffsets(ctx, req.Group, &commit) })
}

func (c *call) offsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	if req.Generation >= 0 {
		c.conn.offsets.isMember()
	}
	attempt := c.conn.slowCommit.take(req)
	results, err := withOffsets(ctx, c, func(ctx context.Context, s offsetSession) ([]error, error) {
		return s.commit(ctx, req, attempt)
	})
	if errors.Is(err, errOffsetsSlow) {
		c.conn.slowCommit.keep(req, attempt)
	}
	if req.Version >= 9 && errors.Is(err, groups.ErrNoGroup) {
		err = groups.ErrNoGroup // earlier versions report another generation
	}
	resp, i := &kmsg.OffsetCommitResponse{}, 0
	for _, t := range req.Topics {
		out := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: offsetCode(err, results, i)})
			i++
		}
		resp.Topics = append(resp.Topics, out)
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
