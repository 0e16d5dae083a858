package transactions

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

const (
	// maxKnown is how many IDs without an open transaction a lane caches, at under 1 KiB each.
	maxKnown = 1000
	// maxSenders is per process.
	maxSenders = maxOpen * txn.Lanes
	// keepIdle is how long an unused ID stays in either cache. Afterwards its producer may have to connect again.
	keepIdle = time.Hour
)

// shrinkCaches halves the lanes' caches that are too large. An entry is the evidence that a failover has
// lost its requests, so it stays until a cut has them. A database that loses them is then stale.
func (c *Coordinator) shrinkCaches(ctx context.Context) error {
	surplus, err := c.findSurplus(ctx)
	if err != nil || len(surplus) == 0 {
		return err
	}
	if err := c.broker.Parts().Cuts.Flush(ctx, 0); err != nil {
		return err
	}
	session, err := c.broker.Catalog().Session(ctx)
	if err != nil {
		return err
	}
	for _, s := range surplus {
		if s.head.Session != session {
			continue
		}
		if err := s.lane.turn.with(ctx, s.drop); err != nil {
			return err
		}
	}
	return nil
}

// surplusIDs are those that a lane can drop from its cache once a cut has head.
type surplusIDs struct {
	lane *lane
	head txn.Head
	ids  []*knownID
}

func (c *Coordinator) findSurplus(ctx context.Context) (all []surplusIDs, _ error) {
	for i := range c.lanes {
		l := &c.lanes[i]
		if !l.crowded.Load() {
			continue
		}
		err := l.turn.with(ctx, func() error {
			if ids := l.leastNeeded(); len(ids) > 0 {
				all = append(all, surplusIDs{l, l.head, ids})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// leastNeeded prefers IDs that were used once, so that they do not displace the others. The turn is held.
func (l *lane) leastNeeded() []*knownID {
	var once, reused []*knownID
	for _, k := range l.known {
		switch {
		case k.Session != l.head.Session, !l.head.Ended(k.Number):
		case k.Reused:
			reused = append(reused, k)
		default:
			once = append(once, k)
		}
	}
	total := len(once) + len(reused)
	if total <= maxKnown {
		return nil
	}
	oldestFirst := func(a, b *knownID) int { return cmp.Compare(a.Serial, b.Serial) }
	slices.SortFunc(once, oldestFirst)
	slices.SortFunc(reused, oldestFirst)
	return append(once, reused...)[:total-maxKnown/2]
}

// drop keeps the IDs that have changed since. The turn is held.
func (s surplusIDs) drop() error {
	known := s.lane.known
	for _, k := range s.ids {
		if known[k.ID] == k && k.Serial <= s.head.Serial && k.Session == s.head.Session {
			delete(known, k.ID)
		}
	}
	s.lane.crowded.Store(len(known) > maxKnown)
	return nil
}

// dropIdle needs the turn.
func (l *lane) dropIdle() {
	now := l.clock(time.Now())
	maps.DeleteFunc(l.known, func(_ string, k *knownID) bool { return now.Sub(k.Updated) > keepIdle && l.head.Ended(k.Number) })
	l.crowded.Store(len(l.known) > maxKnown)
}

// dropSenders forgets those that have been idle for some time. Coordinator.mu is held.
func (c *Coordinator) dropSenders(idle time.Duration) {
	maps.DeleteFunc(c.senders, func(_ senderKey, s sender) bool { return time.Since(s.at) >= idle })
}

// rememberSender forgets at least the older half when the cache is full.
func (c *Coordinator) rememberSender(key senderKey, s sender) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.senders) >= maxSenders {
		for idle := keepIdle; len(c.senders) > maxSenders/2; idle /= 2 {
			c.dropSenders(idle)
		}
	}
	c.senders[key] = s
}
