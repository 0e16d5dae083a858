package assign

import (
	"slices"
	"time"
)

const (
	// QuickHeartbeat is the interval between the updates of a Quick member.
	QuickHeartbeat = Heartbeat / 2
	// lateAfter is the silence after which a Quick member is probed.
	lateAfter = QuickHeartbeat * 3 / 2
	// DownAfter is the silence after which a Quick member that also fails a probe loses its shards.
	DownAfter = QuickHeartbeat * 5 / 2
	// watchGap is the longest gap between two views across which these short waits continue. After a
	// longer one the catalog or this process has stalled, which may also have delayed the others.
	watchGap = 2 * QuickHeartbeat
	// stalledWait is how long a member must report a stall before it loses its shards. In that time the
	// others find out whether they have lost the bucket too.
	stalledWait = 4 * time.Second
	// beatsInFlight is how many heartbeats can be noticed after their sender has failed a probe by crashing.
	beatsInFlight = 1
)

// Interval returns the time between the member's heartbeats.
func (m Member) Interval() time.Duration {
	if m.Quick {
		return QuickHeartbeat
	}
	return Heartbeat
}

// pulse is what a prober has seen of a member's heartbeats.
type pulse struct {
	version        int64
	silentSince    time.Time
	beatsUnreached int // since the last successful probe, not counting those before the first failure
}

// listen takes in a member's record. interrupted means that the previous view is over watchGap old.
func (t *target) listen(m Member, now time.Time, interrupted bool) {
	first, beat := t.silentSince.IsZero(), m.Version != t.version
	if beat && !first && t.err != nil {
		t.beatsUnreached++
	}
	if first || beat || interrupted {
		t.version, t.silentSince = m.Version, now
	}
}

// down reports whether a member is silent and has failed a probe since its last heartbeat. Probes
// prove nothing about a member that also failed them while it was running.
func (t *target) down(now time.Time, slack time.Duration) bool {
	if t.beatsUnreached > beatsInFlight || now.Sub(t.silentSince) < DownAfter+slack {
		return false
	}
	return t.err != nil && !t.probedAt.Before(t.silentSince)
}

// watches reports whether probes can shorten the wait for a member's shards.
func (v *View) watches(m Member) bool {
	if !m.Quick || m.Run == "" {
		return false
	}
	return !m.Overdue() || v.hasPublishedShard(m.ID)
}

func (v *View) hasPublishedShard(id string) bool {
	return slices.ContainsFunc(v.Shards, func(s Shard) bool { return s.Member() == id && s.Published() })
}

// stalled reports whether a member has been unable to serve for so long that it should be replaced.
// If the bucket is slow here too, the member needs time to find out that it has not lost it.
func (p *Planner) stalled(id string) bool {
	q := p.peers[id]
	return q.present && q.Stalled && p.clock >= q.stallDeadline+p.bucketSlack
}
