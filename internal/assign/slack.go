package assign

import (
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

const (
	// MaxSlack bounds Member.Slack. Other processes rely on it, so it must never grow.
	MaxSlack = 30 * time.Second
	// Trust must last from one heartbeat to the end of the following round. A third round allows for variation.
	slackRounds = 3
	// steadyRounds in a row begin or end the slack. A single slow round is only a stall.
	steadyRounds = 3
)

// Pace derives a member's Slack from its rounds. The zero value is ready.
type Pace struct {
	recent     [2 * steadyRounds]time.Duration // newest first
	slow, fast int                             // consecutive rounds
}

// Note takes in how long a heartbeat and the following view took, and returns the next value for
// m.Slack. A round that failed counts only if the catalog is known to be slow rather than unreachable.
func (p *Pace) Note(m Member, took time.Duration, failed bool, delays latency.Delays) time.Duration {
	expected := delays.ForCatalog(0)
	if failed && expected == 0 {
		return m.Slack
	}
	copy(p.recent[1:], p.recent[:])
	p.recent[0] = took
	if slackRounds*took+m.Interval() <= m.baseTrust() {
		p.slow, p.fast = 0, p.fast+1
	} else {
		p.slow, p.fast = p.slow+1, 0
	}
	begins := p.slow >= steadyRounds || p.slow > 0 && expected > 0
	continues := m.Slack > 0 && p.fast < steadyRounds
	if !begins && !continues {
		return 0
	}
	needed := max(slackRounds*slices.Max(p.recent[:]), expected)
	return min(needed.Truncate(time.Second)+time.Second, MaxSlack)
}

// Overdue reports whether other processes and status should stop relying on the member.
func (m Member) Overdue() bool { return m.Age > OverdueAfter+m.Slack }

func (v *View) slackOf(id string) time.Duration {
	for _, m := range v.Members {
		if m.ID == id {
			return m.Slack
		}
	}
	return 0
}

// NoteDelays records this member's own slack and delays. Call it before Observe.
func (p *Planner) NoteDelays(slack time.Duration, delays latency.Delays) {
	p.slack, p.bucketSlack = slack, delays.ForBucket(0)
	p.catalogDelayed = delays.Catalog >= latency.SlowCatalog
}

// slackOf returns how much longer a member may be silent. The planner's own slack counts too, because
// the member may not yet have announced a delay that both have.
func (p *Planner) slackOf(id string) time.Duration { return max(p.slack, p.peers[id].Slack) }

// suspect reports whether a member has been silent for too long to be given shards.
func (p *Planner) suspect(id string) bool {
	return p.clock-p.peers[id].heard >= suspectAfter+p.slackOf(id)
}
