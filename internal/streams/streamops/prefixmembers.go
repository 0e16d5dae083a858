package streamops

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// The members of a prefix cursor divide its chains among themselves, without a coordinator. A member's
// lease is a record of its own, which is not journaled. A chain leaves a live holder only during that
// holder's pull, when it has no batch in flight. So rows are delivered twice only after a lease has ended.

// MemberLease is how long a member keeps its chains after its last pull or heartbeat began.
const MemberLease = 10 * time.Second

// maxMembers per cursor bounds the listing that every member repeats.
const maxMembers = 1000

// ErrReassigned refuses the acknowledgement of a batch whose chains the member has lost.
var ErrReassigned = errors.New("the batch was reassigned")

// Activity is what a member was doing when it last renewed its lease.
type Activity string

// The activities.
const (
	Pulling  Activity = "pulling"  // it can take more chains
	Handling Activity = "handling" // it is busy with a batch
)

// Member is a member whose lease has not ended.
type Member struct {
	Activity Activity
	Renewed  time.Time // by the catalog's clock
}

// Members has a cursor's members by name.
type Members map[string]Member

// CheckMember validates a member's name.
func CheckMember(member string) error {
	if segment.CheckConsumer(member) != nil {
		return fmt.Errorf("%w: member must be 1 to %d bytes of UTF-8; give each process a name of its own, such as a random one", ErrInvalid, segment.MaxStreamName)
	}
	return nil
}

func (id PrefixCursorID) memberKey(member string) string {
	return statetable.Workers + hex.EncodeToString([]byte(id.Prefix)) + "/" + hex.EncodeToString([]byte(id.Name)) + "/" + member
}

// RenewMember starts or extends a member's lease, and returns the catalog's time.
func (m *Manager) RenewMember(ctx context.Context, id PrefixCursorID, member string, a Activity) (time.Time, error) {
	stored, err := m.state.UpdateState(ctx, catalog.StateChange{Key: id.memberKey(member), Value: []byte(a), Expect: catalog.AnyVersion})
	if err != nil {
		return time.Time{}, err
	}
	return stored[0].Updated, nil
}

// RemoveMember ends a member's lease, so that the others take its chains at once.
func (m *Manager) RemoveMember(ctx context.Context, id PrefixCursorID, member string) error {
	_, err := m.state.UpdateState(ctx, catalog.StateChange{Key: id.memberKey(member), Delete: true, Expect: catalog.AnyVersion})
	return err
}

// listMembers also returns the changes that delete the records of ended leases.
func (m *Manager) listMembers(ctx context.Context, id PrefixCursorID, lease time.Duration) (live Members, ended []catalog.StateChange, _ error) {
	prefix := id.memberKey("")
	page, err := m.state.ListState(ctx, prefix, "", catalog.Unpaged)
	if err != nil {
		return nil, nil, err
	}
	live = Members{}
	for _, rec := range page.Records {
		if page.Now.Sub(rec.Updated) < lease {
			live[strings.TrimPrefix(rec.Key, prefix)] = Member{Activity(rec.Value), rec.Updated}
		} else if len(ended) < maxMembers {
			ended = append(ended, catalog.StateChange{Key: rec.Key, Delete: true, Expect: rec.Version})
		}
	}
	return live, ended, nil
}

// Rebalance moves a cursor to its next epoch if it can, and lets a member take and give away chains.
// That member must have no batch in flight. If its lease has ended, it changes nothing.
func (m *Manager) Rebalance(ctx context.Context, id PrefixCursorID, member string, lease time.Duration) (c *PrefixCursor, live Members, _ error) {
	err := statetable.Retry(ctx, func() (err error) {
		// The cursor is read first, so that the listing has every holder that is alive.
		if c, err = m.LoadPrefixCursor(ctx, id); err != nil {
			return err
		}
		var ended []catalog.StateChange
		if live, ended, err = m.listMembers(ctx, id, lease); err != nil {
			return err
		}
		if _, alive := live[member]; !alive {
			return nil
		}
		if len(ended) > 0 { // it fails if one of them has just renewed its lease
			if _, err := m.state.UpdateState(ctx, ended...); err != nil {
				return err
			}
		}
		if len(live) > maxMembers && len(c.HeldBy(member)) == 0 {
			refusal := fmt.Errorf("%w: %s has over %d members; stop some, and keep each member's name across its pulls", ErrTooManyCursors, id, maxMembers)
			return errors.Join(refusal, m.RemoveMember(ctx, id, member))
		}
		if err := m.leaveFinishedEpoch(ctx, c); err != nil {
			return err
		}
		if !rebalance(c.Unfinished(), member, live) {
			return nil
		}
		return m.SavePrefixCursor(ctx, c)
	})
	return c, live, err
}

func (m *Manager) leaveFinishedEpoch(ctx context.Context, c *PrefixCursor) error {
	if len(c.Unfinished()) > 0 {
		return nil
	}
	next, err := m.EpochsAfter(ctx, c.Epoch)
	if len(next) > 0 {
		c.enter(&next[0])
	}
	return err
}

// rebalance gives self every chain that nobody works on, and then offers its surplus to the members
// that are pulling. A chain thus never waits for a member that is busy or gone.
func rebalance(chains []*ChainProgress, self string, live Members) (changed bool) {
	counts := map[string]int{}
	var own []*ChainProgress
	for _, p := range chains {
		holder, alive := live[p.Holder]
		offerEnds := p.Offered && (p.Holder == self || holder.Activity != Pulling)
		if !alive || offerEnds {
			p.grant(self)
			changed = true
		}
		counts[p.Holder]++
		if p.Holder == self {
			own = append(own, p)
		}
	}
	pulling := slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(name string) bool { return name != self && live[name].Activity != Pulling })
	for _, p := range slices.Backward(own) {
		poorest := slices.MinFunc(pulling, func(a, b string) int { return counts[a] - counts[b] })
		if counts[self] <= counts[poorest]+1 {
			break
		}
		p.grant(poorest)
		p.Offered, changed = true, true
		counts[self]--
		counts[poorest]++
	}
	return changed
}

// AckPrefix advances a cursor past a batch. It can be repeated. If the member has lost some of the
// batch's chains, it advances the others and returns ErrReassigned.
func (m *Manager) AckPrefix(ctx context.Context, id PrefixCursorID, member string, r *Receipt) error {
	var lost []segment.Shard
	confirmed := false
	err := statetable.Retry(ctx, func() error {
		c, err := m.LoadPrefixCursor(ctx, id)
		if err != nil {
			return err
		}
		var moved bool
		if moved, lost = c.acknowledge(member, r); moved {
			return m.SavePrefixCursor(ctx, c)
		}
		if len(lost) > 0 || confirmed {
			return nil
		}
		// The standby may lack the first acknowledgement. Read it again once that is ruled out.
		if err := statetable.Confirm(ctx, m.state); err != nil {
			return err
		}
		confirmed = true
		return catalog.ErrConflict
	})
	if errors.Is(err, ErrNoCursor) {
		return fmt.Errorf("%w: %s was deleted, or a rebuild has lost it; the next pull creates it again", ErrReassigned, id)
	}
	if err != nil {
		return err
	}
	if len(lost) > 0 {
		return fmt.Errorf("%w: member %q no longer holds shards %v of %s, because its lease ended or the cursor was reset; their rows are delivered again, so continue with the next pull",
			ErrReassigned, member, lost, id)
	}
	return nil
}

// acknowledge accepts a step that is ahead of the stored one, because a rebuild can undo acknowledgements.
func (c *PrefixCursor) acknowledge(member string, r *Receipt) (moved bool, lost []segment.Shard) {
	held := c.HeldBy(member)
	for _, s := range r.Shards {
		i := slices.IndexFunc(held, func(p *ChainProgress) bool { return p.Chain == r.Chain(s.Shard) })
		switch {
		case i < 0 || r.Generation != c.Generation || s.Step < held[i].Granted:
			lost = append(lost, s.Shard)
		case s.Step >= held[i].Step:
			held[i].Step = s.Step
			held[i].MoveTo(s.At)
			moved = true
		}
	}
	return moved, lost
}
