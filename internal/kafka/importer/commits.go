package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

const (
	// fetchedOffsets bounds the offsets in one OffsetFetch response.
	fetchedOffsets = 20_000
	// commitBytes bounds an OffsetCommit request, whose metadata can be large.
	commitBytes = 128 << 10
	// stableVersion is the first version of OffsetFetch that reports pending offsets.
	stableVersion = 7
)

// commit is a group's position in a partition.
type commit struct {
	partition int32
	pending   bool // in an open transaction
	offset    int64
	metadata  string
}

// groupCommits has a group's commits by topic, in the order of their partitions.
type groupCommits map[string][]commit

// thoroughness decides whether a request for commits names every partition. That is slower, but
// otherwise Kafka omits a partition whose first commit is pending.
type thoroughness bool

const (
	quick    thoroughness = false
	thorough thoroughness = true
)

func (c *cluster) commits(ctx context.Context, groups []string, topics topicSet, how thoroughness) results[groupCommits] {
	var named []kmsg.OffsetFetchRequestGroupTopic
	partitions := 1
	if how == thorough {
		for name, t := range topics {
			wanted := kmsg.OffsetFetchRequestGroupTopic{Topic: c.alias.inCluster(name)}
			for index := range t.source.partitions {
				wanted.Partitions = append(wanted.Partitions, index)
			}
			named, partitions = append(named, wanted), partitions+len(wanted.Partitions)+len(name)/4 // a name counts by its size
		}
	}
	size := min(max(fetchedOffsets/partitions, 1), pageSize)
	return batch[groupCommits]{what: "reading its offsets", size: size, send: func(ctx context.Context, page []string, out results[groupCommits]) error {
		req := &kmsg.OffsetFetchRequest{RequireStable: true}
		for _, name := range page {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1, Topics: slices.Clone(named)})
		}
		resp, err := req.RequestWith(ctx, c.Client)
		if resp == nil || len(resp.Groups) == 0 {
			return err
		}
		if resp.Version < stableVersion {
			return errors.New("the cluster cannot report offsets that are pending in a transaction; upgrade it to Kafka 2.5 or later")
		}
		for _, g := range resp.Groups {
			for i := range g.Topics {
				g.Topics[i].Topic = c.alias.inRun(g.Topics[i].Topic)
			}
			found, err := commitsIn(g, topics)
			out.set(g.Group, found, err)
		}
		return err
	}}.run(ctx, c, groups)
}

func commitsIn(g kmsg.OffsetFetchResponseGroup, topics topicSet) (groupCommits, error) {
	found := groupCommits{}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			pending := p.ErrorCode == kerr.UnstableOffsetCommit.Code
			switch {
			case topics[t.Topic] == nil || p.Partition < 0 || p.Partition >= topics[t.Topic].source.partitions:
			case p.ErrorCode != 0 && !pending:
				return nil, fmt.Errorf("topic %s: %w", t.Topic, codeError(p.ErrorCode, nil))
			case pending || p.Offset >= 0:
				found[t.Topic] = append(found[t.Topic], commit{p.Partition, pending, p.Offset, text(p.Metadata)})
			}
		}
		slices.SortFunc(found[t.Topic], byPartition)
	}
	return found, codeError(g.ErrorCode, nil)
}

func byPartition(a, b commit) int { return cmp.Compare(a.partition, b.partition) }

// copyCommits stores the groups' offsets in some topics, and reads them back.
func (t target) copyCommits(ctx context.Context, topics topicSet, groups map[string]groupCommits) problems {
	found, names := problems{}, sortedKeys(groups)
	stored := inParallel(t, names, func(t target, group string) results[struct{}] { return t.commit(ctx, group, topics, groups[group]) })
	readBack := t.commits(ctx, names, topics, quick)
	for _, group := range names {
		for name, got := range stored[group] {
			err := cmp.Or(explainCommit(got.err), readBack[group].err, checkStored(groups[group][name], readBack[group].value[name]))
			if err != nil && found[name] == nil {
				found[name] = fmt.Errorf("group %s: %w", printable.Name(group), err)
			}
		}
	}
	return found
}

func (t target) commit(ctx context.Context, group string, topics topicSet, commits groupCommits) results[struct{}] {
	names := slices.DeleteFunc(sortedKeys(commits), func(name string) bool { return topics[name] == nil })
	return batch[struct{}]{what: "setting its offsets", send: func(ctx context.Context, page []string, out results[struct{}]) error {
		found := problems{}
		for _, part := range commitRequests(page, topics, commits) {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.Topics = group, part
			resp, err := req.RequestWith(ctx, t.Client)
			if err != nil {
				return err
			}
			for _, r := range resp.Topics {
				for _, p := range r.Partitions {
					found[r.Topic] = cmp.Or(found[r.Topic], codeError(p.ErrorCode, nil))
				}
			}
		}
		for name, err := range found {
			out.set(name, struct{}{}, err)
		}
		return nil
	}}.run(ctx, t.cluster, names)
}

// commitRequests omits the leader epochs, which belong to the source.
func commitRequests(names []string, topics topicSet, commits groupCommits) (requests [][]kmsg.OffsetCommitRequestTopic) {
	const partitionBytes = 24
	var current []kmsg.OffsetCommitRequestTopic
	size := 0
	for _, name := range names {
		for _, c := range commits[name] {
			if size >= commitBytes {
				requests, current, size = append(requests, current), nil, 0
			}
			if len(current) == 0 || current[len(current)-1].Topic != name {
				t := kmsg.OffsetCommitRequestTopic{Topic: name}
				t.UnknownTags.Set(importwire.Tag, []byte(topics[name].sourceID))
				current, size = append(current, t), size+len(name)+len(topics[name].sourceID)
			}
			t := &current[len(current)-1]
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: c.partition, Offset: c.offset, LeaderEpoch: -1, Metadata: &c.metadata})
			size += partitionBytes + len(c.metadata)
		}
	}
	return append(requests, current)
}

func explainCommit(err error) error {
	for _, busy := range []error{kerr.UnknownMemberID, kerr.GroupSubscribedToTopic, kerr.RebalanceInProgress, kerr.NonEmptyGroup} {
		if errors.Is(err, busy) {
			return tryAgain(errors.New("it is already active in the target; stop its consumers there"))
		}
	}
	return err
}

func checkStored(want, got []commit) error {
	for _, c := range want {
		if i, found := slices.BinarySearchFunc(got, c, byPartition); !found || got[i] != c {
			return tryAgain(fmt.Errorf("its offset for partition %d changed in the target after it was set to %d; stop its consumers there", c.partition, c.offset))
		}
	}
	return nil
}
