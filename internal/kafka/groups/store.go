package groups

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Each prefix is followed by a group's name in hex.
const (
	groupHeadsPrefix = statetable.Kafka + "groups/"
	// Members are not journaled: they can be large, and would be out of date after a rebuild.
	groupMembersPrefix = statetable.Members
)

// offsetsPage is small, because each record may have a mebibyte.
const offsetsPage = 200

func groupKey(prefix, name string) string { return prefix + hex.EncodeToString([]byte(name)) }

// groupHead is the record that every write of a group replaces conditionally. A new coordinator
// rewrites it first, which fences the previous one.
type groupHead struct {
	ProtocolType string `json:"protocol_type,omitempty"`
	Generation   int32  `json:"generation"`
	Members      int    `json:"members,omitempty"`
	// AssignmentEpoch is set if the group uses the consumer protocol.
	AssignmentEpoch int32 `json:"assignment_epoch,omitempty"`
	// EmptySince is when the last member left, or a later commit. It is zero if there are members.
	EmptySince time.Time `json:"empty_since,omitzero"`
	Committed  bool      `json:"committed,omitempty"`
	// Retention is the longest that a commit has requested.
	Retention time.Duration `json:"retention,omitempty"`
	// Order is that of the last offsets that a transaction sent, or zero if none has.
	Order int64 `json:"order,omitempty"`

	name    string
	version int64 // 0 if the group does not exist
}

// expired reports whether a group has been empty for longer than the writer and its clients keep offsets.
func (h *groupHead) expired(now time.Time, retention time.Duration) bool {
	if h.EmptySince.IsZero() {
		return false
	}
	if !h.Committed {
		return now.Sub(h.EmptySince) >= groupSweepEvery
	}
	lastCommit := h.EmptySince.Add(commitRefresh) // repeated offsets are not stored before then
	return now.Sub(lastCommit) >= max(retention, h.Retention)
}

// decodeHead takes an unreadable head for that of a group that may have members and offsets.
func decodeHead(r *catalog.StateRecord) groupHead {
	var h groupHead
	if json.Unmarshal(r.Value, &h) != nil {
		h = groupHead{Committed: true}
	}
	name, _ := hex.DecodeString(strings.TrimPrefix(r.Key, groupHeadsPrefix))
	h.name, h.version = string(name), r.Version
	return h
}

func (c *Coordinator) readHead(ctx context.Context, name string) (groupHead, error) {
	r, err := c.broker.State().GetState(ctx, groupKey(groupHeadsPrefix, name))
	if errors.Is(err, catalog.ErrNotFound) {
		err = fmt.Errorf("%w: %q", ErrNoGroup, name)
	}
	if err != nil {
		return groupHead{}, err
	}
	return decodeHead(&r), nil
}

// groupHeads returns every group, and the catalog's time.
func (c *Coordinator) groupHeads(ctx context.Context) (heads []groupHead, now time.Time, _ error) {
	for after := ""; ; {
		page, err := c.broker.State().ListState(ctx, groupHeadsPrefix, after, 0)
		for i := range page.Records {
			heads, after = append(heads, decodeHead(&page.Records[i])), page.Records[i].Key
		}
		if err != nil || !page.More {
			return heads, page.Now, err
		}
	}
}

// claimGroup makes this process the only one that can write a group. The turn is held.
func (c *Coordinator) claimGroup(ctx context.Context, g *loadedGroup, create bool) (_ *membership.Group, err error) {
	if g.head, err = c.readHead(ctx, g.name); create && errors.Is(err, ErrNoGroup) {
		g.head, err = groupHead{name: g.name, EmptySince: time.Now()}, c.admitGroup(g.name)
	}
	if err != nil {
		return nil, err
	}
	// A replaced owner may not have noticed yet. If its successor wrote the head before the read
	// above, the chain's row shows that. If it does so later, one of the two writes conflicts.
	row, err := c.broker.Catalog().Chain(ctx, g.log.Chain())
	if err != nil {
		return nil, err
	}
	if row.Closed || row.Term != g.log.Term() {
		return nil, ErrNotCoordinator
	}
	stored, err := c.readMembers(ctx, &g.head)
	if err != nil {
		return nil, err
	}
	if len(stored.Members) == 0 && g.head.EmptySince.IsZero() {
		g.head.Members, g.head.EmptySince = 0, time.Now()
	}
	if stored.Plan != nil { // the previous coordinator may have known newer topics
		if err := c.refreshCluster(ctx, stored.Plan.Placement != ""); err != nil {
			return nil, err
		}
	}
	if err := c.writeGroup(ctx, g); err != nil {
		return nil, err
	}
	members := membership.New(time.Now(), stored.Snapshot, c.broker.Options().NewID)
	members.SetCluster(c.cluster())
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.Copy(g.used, stored.Topics)
	return members, nil
}

// writeGroup stores g.head together with other changes. The turn is held.
func (c *Coordinator) writeGroup(ctx context.Context, g *loadedGroup, changes ...catalog.StateChange) error {
	value, err := json.Marshal(&g.head)
	if err != nil {
		return err
	}
	return c.writeFenced(ctx, g, catalog.StateChange{Value: value}, changes)
}

func (c *Coordinator) writeFenced(ctx context.Context, g *loadedGroup, head catalog.StateChange, changes []catalog.StateChange) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.broker.Delays().ForBoth(groupWriteTime))
	defer cancel()
	head.Key, head.Expect = groupKey(groupHeadsPrefix, g.name), g.head.version
	records, err := c.broker.State().UpdateState(ctx, append([]catalog.StateChange{head}, changes...)...)
	if err == nil {
		g.head.version = records[0].Version
		return nil
	}
	if errors.Is(err, journal.ErrUnchecked) { // nothing was sent
		return err
	}
	if errors.Is(err, catalog.ErrConflict) && slices.ContainsFunc(changes, func(c catalog.StateChange) bool { return c.Expect != catalog.AnyVersion }) {
		if stored, err := c.readHead(ctx, g.name); err == nil && stored.version == g.head.version {
			return errRaced
		}
	}
	c.unload(g)
	if errors.Is(err, catalog.ErrConflict) {
		return ErrNotCoordinator
	}
	c.broker.Options().Logger.WarnContext(ctx, "could not store a consumer group; its clients will retry", "group", g.name, "err", err)
	return err
}

func deleteRecord(key string) catalog.StateChange {
	return catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion}
}

// removeGroup deletes a group and its offsets if mayRemove agrees, or returns ErrGroupNotEmpty.
func (c *Coordinator) removeGroup(ctx context.Context, g *loadedGroup, mayRemove func(*membership.Group) bool) error {
	release, err := g.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	err = g.with(func(m *membership.Group, _ time.Time) error {
		if !mayRemove(m) {
			return ErrGroupNotEmpty
		}
		g.members = nil // new members wait for the turn, and then create the group again
		return nil
	})
	if err != nil {
		return err
	}
	defer c.unload(g)
	err = retryRaces(ctx, func() error { // first, so that no transaction adds offsets afterwards
		changes, err := c.dropPending(ctx, g, func(topics.Partition) bool { return true })
		if err != nil || changes == nil {
			return err
		}
		return c.writeGroup(ctx, g, changes...)
	})
	if err != nil {
		return err
	}
	for {
		page, err := c.broker.State().ListState(ctx, topic.CommitKey(g.name, ""), "", offsetsPage)
		if err != nil {
			return err
		}
		changes := []catalog.StateChange{deleteRecord(groupKey(groupMembersPrefix, g.name))}
		for i := range page.Records {
			changes = append(changes, deleteWithCopies(page.Records[i].Key)...)
		}
		if !page.More {
			return c.writeFenced(ctx, g, catalog.StateChange{Delete: true}, changes)
		}
		if err := c.writeGroup(ctx, g, changes...); err != nil {
			return err
		}
	}
}
