package sim

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// database is the catalog's server, with a synchronous standby. As in PostgreSQL, a restart changes its
// session, and a promotion also changes its timeline.
type database struct {
	*memory.Catalog
	catalog.NoServer
	timeline atomic.Int64
	hooks    *Hooks
	embedded bool
	// standby is what a disconnected standby has, and nil while it is connected. Until it returns,
	// commits are visible but not acknowledged.
	standby atomic.Pointer[memory.Snapshot]
	// lastDelete counts the deletes of state records in its version. Sim.applying guards it.
	lastDelete catalog.StateRecord
	// promotedAt has the term of each chain's last slot at the first promotion, and is nil before it.
	promotedAt atomic.Pointer[map[segment.Chain]segment.Term]
	// reopened means that a writer has started since then.
	reopened atomic.Bool
}

func (d *database) Server() catalog.Server { return d }

// Separate reports whether the database can fail while the processes continue, as PostgreSQL can.
func (d *database) Separate() bool { return !d.embedded }

// Timeline returns the system identifier and the timeline. It fails if ctx is bound to an earlier session.
func (d *database) Timeline(ctx context.Context) (string, error) {
	if _, err := d.Session(ctx); err != nil {
		return "", err
	}
	if in := d.hooks.SameTimelineIn; in != "" && calledFrom(in) {
		return "1/0", nil
	}
	return "1/" + strconv.FormatInt(d.timeline.Load(), 10), nil
}

// commits reports whether the call writes to the catalog.
func (c *call) commits() bool { return c.mutates && !c.store() && !c.network() }

// newSession ends the database's session, and with it the requests that are still on their way.
func (s *Sim) newSession(state *memory.Snapshot) {
	s.cat.Restore(state)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.late = slices.DeleteFunc(s.late, (*call).commits)
}

func (s *Sim) restartDatabase() {
	s.note("", "database restarts", "")
	s.cover.hitLocked(s, "database restart")
	if s.cfg.Hooks.NewTimeline {
		s.db.timeline.Add(1)
	}
	s.newSession(s.cat.Snapshot())
}

// promoteStandby keeps every commit that was acknowledged.
func (s *Sim) promoteStandby() {
	s.note("", "standby promoted", "")
	s.cover.hitLocked(s, "database promotion")
	s.db.timeline.Add(1)
	s.db.notePromotion()
	standby := s.db.standby.Swap(nil)
	if standby == nil {
		s.newSession(s.cat.Snapshot())
		return
	}
	s.cover.hitLocked(s, "database promotion without unacknowledged commits")
	s.applying.Lock()
	defer s.applying.Unlock()
	s.switchCatalog(standby, nil)
	s.check.notePromotedEnds()
	s.check.onlyUnacknowledgedVanished()
}

func (d *database) notePromotion() {
	terms := map[segment.Chain]segment.Term{}
	d.View(func(v memory.View) {
		for row := range v.Chains() {
			terms[row.Chain] = row.LastTerm
		}
	})
	d.promotedAt.CompareAndSwap(nil, &terms)
}

// noteWriterStart is called before a writer opens its shards.
func (d *database) noteWriterStart() {
	if d.promotedAt.Load() != nil {
		d.reopened.Store(true)
	}
}

// writerChangedAfterPromotion reports whether a writer has started, or a shard has moved, since the first promotion.
func (d *database) writerChangedAfterPromotion(chains map[segment.Chain]catalog.ChainRow) bool {
	terms := d.promotedAt.Load()
	if terms == nil {
		return false
	}
	for c := range chains {
		if chains[c].Term > (*terms)[c] {
			return true
		}
	}
	return d.reopened.Load()
}

// onlyUnacknowledgedVanished follows the promotion of a standby that was disconnected.
func (k *checker) onlyUnacknowledgedVanished() {
	for _, r := range k.model.records {
		if r.isSafe() && r.transaction() == nil {
			k.reveal(r)
		}
		if k.onlyStored(r) {
			k.sim.cover.hitLocked(k.sim, storedPromoted)
		}
		if r.isSafe() && !r.inHistory && !r.removed {
			k.violated("I8", "%q was acknowledged as %s, and neither the promoted standby nor a stored slot has it", short(r.payload), r.acked)
		}
	}
	for _, d := range k.txns.decisions {
		if d.outcome == txn.Open {
			d.wasCommitted, d.wasAborted, d.wasHidden = false, false, false
			_, begun := k.txns.view.Lanes[d.number.Lane()].Find(d.number)
			d.beginVanished = !begun
		}
	}
}
