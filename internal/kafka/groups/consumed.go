package groups

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
)

// A group whose consumers have joined it consumes the topics that it subscribes to, was assigned or
// has committed in. That includes partitions that are added later, but not those that every assignment
// has left out. Any other group consumes the partitions in which it has an offset.

// noteAssigned records the assignments that are about to be stored. The turn is held.
func (g *loadedGroup) noteAssigned(s *membership.Snapshot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, indexes := range s.Coverage() {
		used, known := g.used[name]
		if !known {
			continue
		}
		if !used.Assigned {
			used.Assigned, used.Omitted = true, nil
			for index := range used.partitions {
				used.Omitted = append(used.Omitted, index)
			}
		}
		used.Omitted = slices.Concat(slices.DeleteFunc(used.Omitted, func(index int32) bool { return indexes == nil || indexes[index] }))
		g.used[name] = used
	}
}

// forgetAssigned returns the change after which the topics of deleted offsets have no lag, unless
// other offsets remain. The turn is held.
func (c *Coordinator) forgetAssigned(ctx context.Context, g *loadedGroup, deleted map[topics.Partition]bool) ([]catalog.StateChange, error) {
	stored, err := c.readMembers(ctx, &g.head)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	changed := false
	for p, ok := range deleted {
		if used, known := g.used[p.Topic]; ok && known && stored.Topics[p.Topic].Assigned {
			used.Assigned, changed = false, true
			g.used[p.Topic] = used
			used = stored.Topics[p.Topic] // its ID belongs with the stored members
			used.Assigned = false
			stored.Topics[p.Topic] = used
		}
	}
	if !changed {
		return nil, nil
	}
	return []catalog.StateChange{{Key: groupKey(groupMembersPrefix, g.name), Value: encodeMembers(stored), Expect: catalog.AnyVersion}}, nil
}

// consumption is what the catalog has about the selected groups, besides their offsets.
type consumption struct {
	rights  access.Rights
	query   LagQuery
	prefix  topic.Prefix
	defined map[string]topics.Definition
	heads   map[string]groupHead // by the key of the group's members
	held    map[string]heldTopic // by topic.CommitKey
}

// heldTopic is a topic that a group subscribes to or was assigned.
type heldTopic struct {
	omitted []int32
	updated time.Time
}

// eachRecord visits the records of one kind, of the groups whose names start with name.
func (c *Coordinator) eachRecord(ctx context.Context, kind, name string, visit func(*catalog.StateRecord)) error {
	for after := ""; ; {
		page, err := c.broker.State().ListState(ctx, groupKey(kind, name), after, offsetsPage)
		for i := range page.Records {
			visit(&page.Records[i])
			after = page.Records[i].Key
		}
		if err != nil || !page.More {
			return err
		}
	}
}

func (v *consumption) addHead(r *catalog.StateRecord) {
	h := decodeHead(r)
	v.heads[groupKey(groupMembersPrefix, h.name)] = h
}

// isFinishedConsole recognises the group that Kafka's console consumer makes up for one run, and in
// which it never commits. Any other empty group keeps its lag, because its application may have
// crashed before its first commit.
func (h groupHead) isFinishedConsole() bool {
	return h.Members == 0 && strings.HasPrefix(h.name, "console-consumer-")
}

func (v *consumption) addMembers(r *catalog.StateRecord) {
	h, ok := v.heads[r.Key]
	if !ok || h.isFinishedConsole() {
		return
	}
	stored := decodeMembers(r.Value)
	subscribed, _ := stored.Subscriptions()
	for name := range subscribed {
		v.held[topic.CommitKey(h.name, name)] = heldTopic{updated: r.Updated}
	}
	for name, used := range stored.Topics {
		if used.Assigned && used.ID == v.defined[name].ID {
			v.held[topic.CommitKey(h.name, name)] = heldTopic{used.Omitted, r.Updated}
		}
	}
}

// lagOf lists the selected partitions of a group and topic, without measuring them.
func (v *consumption) lagOf(l listedOffsets) Lag {
	q, t, head := &v.query, v.defined[l.topic], v.heads[groupKey(groupMembersPrefix, l.group)]
	if t.Deleting || !v.rights.Cursors.Has(l.group) || q.Group != "" && q.Group != l.group || q.Topic != "" && q.Topic != l.topic {
		return Lag{}
	}
	o, err := l.in(t)
	held, whole := v.held[topic.CommitKey(l.group, l.topic)]
	whole = whole || err != nil || head.ProtocolType == membership.ConsumerType && len(o.Partitions) > 0
	lag := Lag{Group: l.group, Topic: l.topic, Members: head.Members, Updated: cmp.Or(o.updated, held.updated).UTC(), unreadable: err != nil}
	for index := range t.Partitions {
		offset, committed := o.Partitions[index]
		if !committed {
			if _, omitted := slices.BinarySearch(held.omitted, index); omitted || !whole {
				continue
			}
			offset = noOffset
		}
		if stream := v.prefix.Stream(l.topic, index); v.rights.Streams.Has(stream) && (q.Stream == "" || q.Stream == stream) {
			lag.Partitions = append(lag.Partitions, PartitionLag{Partition: index, Stream: stream, Offset: offset.Offset})
		} else {
			lag.Partial = true
		}
	}
	return lag
}

// eachConsumed visits the selected pairs of group and topic in order, while visit returns true.
func (c *Coordinator) eachConsumed(ctx context.Context, r access.Rights, q LagQuery, visit func(Lag) (bool, error)) (err error) {
	v := consumption{rights: r, query: q, heads: map[string]groupHead{}, held: map[string]heldTopic{}}
	if v.prefix, err = c.broker.TopicPrefix(ctx); err != nil || v.prefix == "" || q.Stream != "" && !v.prefix.Has(q.Stream) {
		return err
	}
	if err := c.eachRecord(ctx, groupHeadsPrefix, q.Group, v.addHead); err != nil {
		return err
	}
	if v.defined, err = c.topics.Definitions(ctx); err != nil {
		return err
	}
	if err := c.eachRecord(ctx, groupMembersPrefix, q.Group, v.addMembers); err != nil {
		return err
	}
	after, held, more := topic.AfterCommitPages(topic.CommitKeys+q.After), slices.Sorted(maps.Keys(v.held)), true
	emit := func(l listedOffsets) {
		if lag := v.lagOf(l); more && err == nil && lag.Partitions != nil {
			more, err = visit(lag)
		}
	}
	emitUncommitted := func(before string) {
		for ; more && len(held) > 0 && held[0] <= before; held = held[1:] {
			if name, own := topic.SplitCommitKey(held[0]); after < held[0] && held[0] < before {
				emit(listedOffsets{group: name, topic: own})
			}
		}
	}
	if err := c.eachOffsets(ctx, groupKey(topic.CommitKeys, q.Group), after, func(l listedOffsets) (bool, error) {
		emitUncommitted(topic.CommitKey(l.group, l.topic))
		emit(l)
		return more, err
	}); err != nil {
		return err
	}
	emitUncommitted(topic.CommitKeys + "~") // after every name in hex
	return err
}
