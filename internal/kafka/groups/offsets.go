package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

const (
	// maxOffsetMetadata is Kafka's default, in characters.
	maxOffsetMetadata = 4096
	// maxCommitBytes limits the records that one commit writes.
	maxCommitBytes = 16 << 20
	// commitRefresh is how often repeating the same offsets renews a group without members.
	commitRefresh = time.Hour
)

// CommittedOffset is where a group continues in a partition.
type CommittedOffset = topic.CommittedOffset

// noOffset describes a partition without a committed offset.
var noOffset = CommittedOffset{Offset: -1, LeaderEpoch: -1}

// PartitionOffset is a partition with its committed offset.
type PartitionOffset struct {
	topics.Partition
	CommittedOffset
}

// offsetTargets is the partitions of a request, checked against the caller's limits and the catalog.
type offsetTargets struct {
	results []error // for each partition
	topics  map[string]topics.Definition
	names   []string           // of the topics with a partition that passed
	indexes map[string][]int32 // of those partitions
}

// liveTopics reads the catalog, because a cached topic may have been deleted and created again.
func (c *Coordinator) liveTopics(ctx context.Context, names []string) (map[string]topics.Definition, error) {
	return c.topics.DefinitionsOf(ctx, names)
}

func onPartition(prefix topic.Prefix, p topics.Partition) broker.Target {
	return broker.OnPartition(p.Topic, prefix.Stream(p.Topic, p.Index))
}

func (s *Session) checkTargets(ctx context.Context, grant broker.Grant, partitions []topics.Partition, ids map[string]topics.UUID) (t offsetTargets, _ error) {
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return t, err
	}
	t.results = make([]error, len(partitions))
	names := map[string]bool{}
	var refusal error
	for i, p := range partitions {
		target := onPartition(prefix, p)
		if grant.Allows(target) {
			names[p.Topic] = true
			continue
		}
		if refusal == nil || s.caller.IsPrincipal() { // a token's refusal is counted once, and names no topic
			refusal = grant.Check(target)
		}
		t.results[i] = refusal
	}
	if t.topics, err = s.liveTopics(ctx, slices.Sorted(maps.Keys(names))); err != nil {
		return t, err
	}
	t.indexes = map[string][]int32{}
	for i, p := range partitions {
		if id, ok := ids[p.Topic]; ok && (p.Topic == "" || t.results[i] == nil && (t.topics[p.Topic].Deleting || t.topics[p.Topic].UUID() != id)) {
			t.results[i] = topics.ErrNoTopicID
		}
		if t.results[i] = cmp.Or(t.results[i], t.topics[p.Topic].CheckPartition(p)); t.results[i] == nil {
			t.indexes[p.Topic] = append(t.indexes[p.Topic], p.Index)
		}
	}
	t.names = slices.Sorted(maps.Keys(t.indexes))
	return t, nil
}

// writeOffsets stores the changed records of some topics. The turn is held.
func (c *Coordinator) writeOffsets(ctx context.Context, g *loadedGroup, records map[string]groupOffsets, changes ...catalog.StateChange) error {
	memberless := !g.head.EmptySince.IsZero()
	if len(records)+len(changes) == 0 && (!memberless || time.Since(g.head.EmptySince) < commitRefresh) {
		// Idle consumers repeat their offsets. A write would make the auditor update the journal forever.
		head, err := c.readHead(ctx, g.name)
		if errors.Is(err, ErrNoGroup) || err == nil && head.version != g.head.version {
			c.unload(g)
			return ErrNotCoordinator
		}
		return err
	}
	total := 0
	for _, name := range slices.Sorted(maps.Keys(records)) {
		for _, change := range records[name].changes(g.head.Order != 0) {
			changes, total = append(changes, change), total+len(change.Value)
			if len(change.Value) > catalog.MaxStateValue || total > maxCommitBytes || len(changes)+2 > journal.MaxResumable {
				return fmt.Errorf("group %q, topic %q: %w", g.name, name, ErrCommitSize)
			}
		}
	}
	return c.writeCommit(ctx, g, g.head.Order, changes...)
}

// writeCommit is writeGroup for offsets, which renew a group without members.
func (c *Coordinator) writeCommit(ctx context.Context, g *loadedGroup, order int64, changes ...catalog.StateChange) error {
	before, memberless := g.head, !g.head.EmptySince.IsZero()
	if g.head.Committed, g.head.Order = true, order; memberless {
		if g.head.EmptySince = time.Now(); g.usedChanged {
			members := g.putMembers(membership.Snapshot{}) // it includes what forgetAssigned changed
			changes = append(slices.DeleteFunc(changes, func(c catalog.StateChange) bool { return c.Key == members.Key }), members)
		}
	}
	err := c.writeGroup(ctx, g, changes...)
	if err != nil {
		g.head = before
	} else if memberless {
		g.usedChanged = false
	}
	return err
}

// FetchOffsets returns a group's offset, and an error or nil, for each partition. The offset is -1
// if there is none, or no such partition.
func (s *Session) FetchOffsets(ctx context.Context, name string, partitions []topics.Partition) (out []PartitionOffset, results []error, _ error) {
	return s.FetchOffsetsOf(ctx, name, partitions, nil)
}

// FetchOffsetsOf is FetchOffsets for topics that must have certain IDs.
func (s *Session) FetchOffsetsOf(ctx context.Context, name string, partitions []topics.Partition, ids map[string]topics.UUID) (out []PartitionOffset, results []error, _ error) {
	grant, err := s.checkCoordinator(ctx, toDescribe, name)
	if err != nil {
		return nil, nil, err
	}
	t, err := s.checkTargets(ctx, grant, partitions, ids)
	if err != nil {
		return nil, nil, err
	}
	stored, err := s.liveOffsets(ctx, name, &t)
	for i, p := range partitions {
		o, ok := stored[p.Topic].Partitions[p.Index]
		if !ok || t.results[i] != nil {
			o = noOffset
		}
		out = append(out, PartitionOffset{p, o})
	}
	if err == nil {
		s.positions.note(name, out, &t)
	}
	for i := range t.results {
		if errors.Is(t.results[i], topics.ErrNoTopic) {
			t.results[i] = nil
		}
	}
	return out, t.results, err
}

// AllOffsets returns a group's offsets in the partitions that the caller may read, in order.
func (s *Session) AllOffsets(ctx context.Context, name string) ([]PartitionOffset, error) {
	grant, err := s.checkCoordinator(ctx, toDescribe, name)
	if err != nil {
		return nil, err
	}
	all, prefix, err := s.allOffsets(ctx, name)
	return slices.DeleteFunc(all, func(o PartitionOffset) bool { return !grant.Allows(onPartition(prefix, o.Partition)) }), err
}

func (c *Coordinator) allOffsets(ctx context.Context, name string) (out []PartitionOffset, _ topic.Prefix, _ error) {
	prefix, err := c.broker.TopicPrefix(ctx)
	if err != nil {
		return nil, "", err
	}
	stored, err := c.readOffsets(ctx, name)
	if err != nil {
		return nil, "", err
	}
	names := slices.Sorted(maps.Keys(stored))
	defined, err := c.liveTopics(ctx, names)
	for _, own := range names {
		o, err := stored[own].in(defined[own])
		if err != nil {
			return nil, "", err
		}
		for _, index := range slices.Sorted(maps.Keys(o.Partitions)) {
			out = append(out, PartitionOffset{topics.Partition{Topic: own, Index: index}, o.Partitions[index]})
		}
	}
	return out, prefix, err
}

// checkAllOffsets refuses a caller whose limits exclude a partition in which the group has an offset.
func (s *Session) checkAllOffsets(ctx context.Context, grant broker.Grant, name string) error {
	all, prefix, err := s.allOffsets(ctx, name)
	for i := 0; err == nil && i < len(all); i++ {
		err = grant.Check(onPartition(prefix, all[i].Partition))
	}
	return err
}

// DeleteOffsets permanently deletes a group's offsets in topics that its members do not consume.
// It returns an error or nil for each partition.
func (s *Session) DeleteOffsets(ctx context.Context, name string, partitions []topics.Partition) ([]error, error) {
	grant, err := s.checkNamed(toDelete, name)
	if err != nil {
		return nil, err
	}
	g, err := s.openGroup(ctx, name, false)
	if err != nil {
		return nil, err
	}
	t, err := s.checkTargets(ctx, grant.For(acl.Read), partitions, nil)
	if err != nil {
		return nil, err
	}
	changed := map[string]groupOffsets{}
	remove := func(ctx context.Context) error {
		clear(changed)
		release, err := g.takeTurn(ctx)
		if err != nil {
			return err
		}
		defer release()
		members, err := g.snapshot()
		consumed, known := members.Subscriptions()
		if err != nil || !known {
			return cmp.Or(err, ErrGroupNotEmpty)
		}
		deleted := map[topics.Partition]bool{}
		for i, p := range partitions {
			deleted[p] = t.results[i] == nil && !consumed[p.Topic]
		}
		pending, err := s.dropPending(ctx, g, func(p topics.Partition) bool { return deleted[p] })
		if err != nil {
			return err
		}
		stored, err := s.liveOffsets(ctx, name, &t)
		if err != nil {
			return err
		}
		for i, p := range partitions {
			if t.results[i] == nil && consumed[p.Topic] {
				t.results[i] = ErrGroupSubscribed
			}
			if _, ok := stored[p.Topic].Partitions[p.Index]; ok && t.results[i] == nil {
				stored[p.Topic].remove(p.Index)
				changed[p.Topic] = stored[p.Topic]
			}
		}
		forget, err := s.forgetAssigned(ctx, g, deleted)
		if err != nil {
			return err
		}
		return s.writeJournaled(ctx, g, &t, changed, append(pending, forget...)...)
	}
	outcomes := func(err error) []broker.Outcome {
		if len(changed) == 0 {
			return nil
		}
		detail := fmt.Sprintf("offsets in %s deleted", printable.Count(len(changed), "topic"))
		return []broker.Outcome{{Kind: "group-offsets-delete", Subject: name, Detail: detail, Err: err}}
	}
	recording := s.caller.Recording()
	err = journal.BatchUnderLock(ctx, func(ctx context.Context) error {
		err := retryRaces(ctx, func() error { return remove(ctx) })
		recording.Committed(ctx, outcomes(err)...)
		return err
	})
	recording.Finish(ctx, outcomes(err)...)
	return t.results, err
}
