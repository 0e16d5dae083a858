package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/segment"
)

// takeAttempts is small, because only a previous coordinator that is still running causes many conflicts.
const takeAttempts = 8

// Takeover records that a shard's new owner has written a lane's head. An earlier coordinator must read
// the head before its next write, and then finds that its term has ended. So if a failover keeps this
// record, it can have lost only requests that the new owner has served.
type Takeover struct {
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
	// Trusted is the lane's server at that time, if the change to it was unchecked and taken to be lossless.
	Trusted *lostcommits.Server `json:"trusted,omitempty"`
}

// Owner is one term of a shard, in an epoch of so many shards.
type Owner struct {
	Chain  segment.Chain
	Shards uint32
	Term   segment.Term
}

// TakeLanes stores a Takeover in the lanes of a shard that are in use. Call it once the term is
// acquired, and before its first slot. It makes one query if there are none.
//
// A lane without the record is safe: its coordinator vouches for it only from its own first write.
// TakeLanes therefore skips damaged lanes, and does not wait for a previous coordinator that keeps writing.
func TakeLanes(ctx context.Context, cat catalog.Catalog, o Owner) error {
	return o.changeLanes(ctx, cat, o.takeLane)
}

// laneEdit returns the changes that it makes to one lane.
type laneEdit func(*Update) []catalog.StateChange

// changeLanes edits the lanes in use, unless it keeps losing the race against a coordinator.
func (o Owner) changeLanes(ctx context.Context, cat catalog.Catalog, edit laneEdit) error {
	used, err := o.hasLanes(ctx, cat)
	if err != nil {
		return err
	}
	if !used {
		return nil
	}
	err = statetable.RetryPolicy{Attempts: takeAttempts, On: Outdated}.Run(ctx, func() error { return o.changeOnce(ctx, cat, edit) })
	if errors.Is(err, catalog.ErrConflict) {
		return nil
	}
	return err
}

func (o Owner) hasLanes(ctx context.Context, cat catalog.Catalog) (bool, error) {
	if o.Chain.Shard >= Lanes {
		return false, nil
	}
	heads, _, err := readLanes(ctx, cat)
	if err != nil {
		return false, err
	}
	return len(o.usedLanes(heads)) > 0, nil
}

func (o Owner) usedLanes(heads *Heads) []Head {
	return slices.DeleteFunc(slices.Clone(heads.Lanes[:]), func(h Head) bool {
		return h.IDs == 0 || h.Lane.Shard(o.Shards) != o.Chain.Shard
	})
}

// changeOnce reads and writes the heads in one database session.
func (o Owner) changeOnce(ctx context.Context, cat catalog.Catalog, edit laneEdit) error {
	rule, err := lostcommits.Read(ctx, cat)
	if err != nil {
		return err
	}
	ctx = catalog.Within(ctx, rule.Server.Session)
	heads, _, err := readLanes(ctx, cat)
	if err != nil {
		return err
	}
	var changes []catalog.StateChange
	for _, h := range o.usedLanes(heads) {
		changes = append(changes, edit(currentUpdate(cat, h, heads.Now, rule))...)
	}
	if len(changes) == 0 {
		return nil
	}
	_, err = cat.UpdateState(ctx, changes...)
	return err
}

// currentUpdate starts from a head, and moves it to the database session of the rule.
func currentUpdate(cat catalog.Catalog, h Head, now time.Time, rule lostcommits.Rule) *Update {
	u := NewUpdate(cat, h, now)
	if u.Head.Session != rule.Server.Session {
		u.enter(rule)
	}
	return u
}

// takeLane returns no change for a lane that is already in doubt, because no new owner can vouch for that.
func (o Owner) takeLane(u *Update) []catalog.StateChange {
	if u.InDoubt() {
		return nil
	}
	u.Head.Takeover = Takeover{Epoch: o.Chain.Epoch, Term: o.Term}
	if u.Unchecked() {
		u.Head.Takeover.Trusted = new(u.Head.Server)
	}
	if !u.Changed() {
		u.Head.Serial-- // so that it causes no cut
	}
	return u.Changes()
}
