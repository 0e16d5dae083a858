package assign

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
)

// An owner serves reads without asking the catalog for this long after it sent a heartbeat, if the
// view that followed showed no other claim. With Claim.Slack, the Slack of that heartbeat is added,
// or that of a later one if it is less.
const (
	Trust      = DeadAfter / 2
	QuickTrust = 3 * QuickHeartbeat
)

func (m Member) baseTrust() time.Duration {
	if m.Quick {
		return QuickTrust
	}
	return Trust
}

// Incumbent is the member that may still be serving a shard when another claims it. The zero value is nobody.
type Incumbent struct {
	id      string
	version int64     // of its last known heartbeat, or 0
	seenAt  time.Time // that heartbeat was sent no later
	trust   time.Duration
	slack   time.Duration // in that heartbeat
	noSlack bool          // its claim rules slack out
}

// Incumbent returns who may be serving a shard of the view last observed, other than self.
func (p *Planner) Incumbent(v *View, s *Shard, self string) Incumbent {
	id := s.Member()
	if s.pending() { // another takeover was interrupted, perhaps before it had waited
		var newest Member
		for _, m := range v.Members {
			if m.Address != s.Row.Address || m.ID == self {
				continue
			}
			if newest.ID == "" || m.Age < newest.Age {
				newest = m
			}
		}
		id = newest.ID
	}
	q := p.peers[id]
	if id == "" || id == self || s.released() || slices.Contains(q.Failed, s.Row.Shard) {
		return Incumbent{}
	}
	i := p.incumbent(id)
	i.noSlack = s.Current() && !s.Claim.Slack
	return i
}

// Incumbents returns every member of the view last observed.
func (p *Planner) Incumbents(v *View) []Incumbent {
	all := make([]Incumbent, len(v.Members))
	for i, m := range v.Members {
		all[i] = p.incumbent(m.ID)
	}
	return all
}

func (p *Planner) incumbent(id string) Incumbent {
	q := p.peers[id]
	return Incumbent{id: id, version: q.Version, seenAt: q.seenAt, trust: q.baseTrust(), slack: q.Slack}
}

// Outwait returns once the incumbents have stopped serving reads. Call it after storing the claims,
// because every view from then on stops an incumbent.
func Outwait(ctx context.Context, state catalog.StateStore, incumbents ...Incumbent) error {
	var longest time.Duration
	for _, i := range incumbents {
		longest = max(longest, i.trustLeft(ctx, state))
	}
	return wakeup.Sleep(ctx, longest)
}

func (i Incumbent) trustLeft(ctx context.Context, state catalog.StateStore) time.Duration {
	if i.id == "" {
		return 0
	}
	record, err := state.GetState(ctx, MemberPrefix+i.id)
	deleted := errors.Is(err, catalog.ErrNotFound)
	if deleted && i.slack == 0 {
		return 0 // it has stopped, or has been silent for DeadAfter
	}
	unchanged := err == nil && record.Version == i.version
	if unchanged || deleted { // release 0.5.0 deletes a record regardless of its slack
		return i.trust + i.slack - time.Since(i.seenAt)
	}
	if i.noSlack {
		return i.trust
	}
	var latest Member
	if err != nil || json.Unmarshal(record.Value, &latest) != nil {
		return i.trust + MaxSlack
	}
	return i.trust + latest.Slack
}
