package groups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Reset is a request to move the offsets of a group without members.
type Reset struct {
	To topics.Seek
	// Topics has the partitions of each topic, or nil for all of them. If it is empty, it is the
	// topics that the group has offsets in or was assigned.
	Topics map[string][]int32
	Create bool // the group, if it does not exist
	DryRun bool
}

// OffsetChange is a partition's offset before and after a reset. Old is -1 if there was none.
type OffsetChange struct {
	topics.Partition
	Old, New int64
}

// ResetOffsets changes all selected offsets or none, on any process. They are in the journal on return.
// Like any later commit, they take precedence over those that an open transaction has sent.
func (s *Session) ResetOffsets(ctx context.Context, name string, q Reset) (out []OffsetChange, _ error) {
	grant, err := s.checkGroup(adminToken, name)
	if err != nil {
		return nil, err
	}
	h, err := s.emptyHead(ctx, name, q.Create)
	if err == nil && len(q.Topics) == 0 {
		q.Topics, err = s.topicsOf(ctx, &h)
	}
	if err != nil {
		return nil, err
	}
	commit, t, err := s.planReset(ctx, grant, q)
	if err != nil {
		return nil, err
	}
	if q.DryRun {
		stored, err := s.liveOffsets(ctx, name, &t)
		return commit.changes(stored), err
	}
	outcome := func(err error) broker.Outcome {
		return broker.Outcome{Kind: "group-reset", Subject: name, Detail: printable.Count(len(commit.Offsets), "offset") + " reset", Err: err}
	}
	recording := s.caller.Recording()
	err = retryConflicts(ctx, func() error {
		g, err := s.openEmpty(ctx, name, q.Create)
		if err != nil {
			return err
		}
		return journal.BatchUnderLock(ctx, func(batch context.Context) error {
			err := retryRaces(ctx, func() (err error) {
				out, err = s.storeReset(ctx, batch, g, &commit, &t)
				return err
			})
			recording.Committed(batch, outcome(err))
			return err
		})
	})
	recording.Finish(ctx, outcome(err))
	return out, err
}

// topicsOf returns the default of Reset.Topics.
func (c *Coordinator) topicsOf(ctx context.Context, h *groupHead) (map[string][]int32, error) {
	offsets, _, err := c.allOffsets(ctx, h.name)
	if err != nil {
		return nil, err
	}
	stored, err := c.readMembers(ctx, h)
	if err != nil {
		return nil, err
	}
	live, err := c.liveTopics(ctx, slices.Sorted(maps.Keys(stored.Topics)))
	all := map[string][]int32{}
	for name, used := range stored.Topics {
		if used.Assigned && live[name].ID == used.ID && !live[name].Deleting {
			all[name] = nil
		}
	}
	for _, o := range offsets {
		all[o.Topic] = nil
	}
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("%w: the group has no topics; name the ones to reset", broker.ErrInvalid)
	}
	return all, err
}

// planReset checks the topics before and after it searches them, so that no offset is from another
// topic of the same name.
func (s *Session) planReset(ctx context.Context, grant broker.Grant, q Reset) (commit Commit, t offsetTargets, _ error) {
	names := slices.Sorted(maps.Keys(q.Topics))
	defined, err := s.liveTopics(ctx, names)
	if err != nil {
		return commit, t, err
	}
	var partitions []topics.Partition
	for _, name := range names {
		indexes := slices.Compact(slices.Sorted(slices.Values(q.Topics[name])))
		for i := int32(0); len(q.Topics[name]) == 0 && i < max(defined[name].Partitions, 1); i++ {
			indexes = append(indexes, i)
		}
		for _, i := range indexes {
			partitions = append(partitions, topics.Partition{Topic: name, Index: i})
		}
	}
	check := func() (err error) {
		t, err = s.checkTargets(ctx, grant, partitions, nil)
		if err = cmp.Or(err, cmp.Or(t.results...)); err == nil && slices.ContainsFunc(names, func(name string) bool { return t.topics[name].ID != defined[name].ID }) {
			err = fmt.Errorf("%w: a topic was created again during the reset; retry", broker.ErrBusy)
		}
		return err
	}
	if err := check(); err != nil {
		return commit, t, err
	}
	offsets, err := s.topics.For(s.caller).SeekOffsets(ctx, partitions, q.To)
	if err != nil {
		return commit, t, fmt.Errorf("no offset was changed: %w", err)
	}
	for i, p := range partitions {
		commit.Offsets = append(commit.Offsets, PartitionOffset{p, CommittedOffset{Offset: offsets[i], LeaderEpoch: -1}})
	}
	err = check()
	return commit, t, err
}

// storeReset holds the turn, so a member that joins after the check gets its assignment after the write.
func (c *Coordinator) storeReset(ctx, batch context.Context, g *loadedGroup, commit *Commit, t *offsetTargets) ([]OffsetChange, error) {
	release, err := g.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if members, err := g.snapshot(); err != nil || members.State != membership.Empty {
		return nil, cmp.Or(err, ErrGroupNotEmpty)
	}
	if err := c.noteCommitted(ctx, g, t); err != nil {
		return nil, err
	}
	stored, err := c.liveOffsets(ctx, g.name, t)
	if err != nil {
		return nil, err
	}
	out := commit.changes(stored)
	changed, _ := applyCommit(stored, commit, t.results, g.head.Order)
	for _, o := range commit.Offsets { // an unchanged offset may not be in the journal yet
		stored[o.Topic].set(o.Index, stored[o.Topic].Partitions[o.Index])
		changed[o.Topic] = stored[o.Topic]
	}
	return out, c.writeJournaled(batch, g, t, changed)
}

func (c *Commit) changes(stored map[string]groupOffsets) (out []OffsetChange) {
	for _, o := range c.Offsets {
		was, known := stored[o.Topic].Partitions[o.Index]
		if !known {
			was = noOffset
		}
		out = append(out, OffsetChange{o.Partition, was.Offset, o.Offset})
	}
	return out
}
