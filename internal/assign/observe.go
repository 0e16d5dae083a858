package assign

import (
	"time"

	"github.com/strandline/strandline/segment"
)

const (
	// Heartbeat is the interval between a member's updates.
	Heartbeat = time.Second
	// DeadAfter is the silence after which a member's shards may be taken.
	DeadAfter = 10 * time.Second
	// OverdueAfter is the silence after which other processes and status stop relying on a member.
	OverdueAfter = DeadAfter / 2
	// suspectAfter is the silence after which a member is given no more shards.
	suspectAfter = 4 * time.Second
	// outageAfter is the longest gap between two observations that still counts as watching.
	outageAfter = 4 * time.Second
	// reconnectWait is the time that others get to reconnect after an outage. It exceeds the
	// time for which a PostgreSQL commit can hang on a dead connection.
	reconnectWait = 20 * time.Second
	// quickReconnectWait replaces it for Quick members, which close a silent connection after one
	// heartbeat's time limit. It allows for two such heartbeats.
	quickReconnectWait = 12 * time.Second
	// quickDrain is how long a reshard waits for a Quick member that still sends heartbeats. Those do
	// not show whether it has lost the bucket, because it stops checking when its epoch ends.
	quickDrain = 10 * time.Second
	// staticWait is the least wait for a static writer, which has no heartbeat and by default
	// retries a failed renewal every 10 s.
	staticWait = 12 * time.Second
)

// Planner holds what one member has observed. It is not safe for concurrent use.
type Planner struct {
	clock    time.Duration // time spent watching; all durations below are readings of it
	observed time.Time
	peers    map[string]peer
	leases   map[segment.Shard]lease
	vacant   map[segment.Shard]time.Duration // since when a shard could have been taken

	histories   map[string]history // by address
	layout      layout
	layoutSince time.Duration

	bucketFailed bool // since the last view
	catalogLost  bool // likewise, and for longer than outageAfter

	slack, bucketSlack time.Duration // see NoteDelays
	catalogDelayed     bool          // likewise
	lag                lag
}

type peer struct {
	Member
	heard, deadline time.Duration
	present         bool      // its record exists
	beating         bool      // its record was seen to change
	seenAt          time.Time // when its present version was first observed
	hasShards       bool      // without local rows
	stallDeadline   time.Duration
	stallOutdated   bool // it has sent no heartbeat since an outage ended
}

type lease struct {
	end      time.Time
	deadline time.Duration
}

// NoteCatalogFailure records that a heartbeat or a view has failed at now. Slack allows for slow rounds, not
// for failed ones, because the catalog may have refused the heartbeats of the others too.
func (p *Planner) NoteCatalogFailure(now time.Time) {
	p.catalogLost = now.Sub(p.observed) > outageAfter
}

// Observe takes in a view read at now. Call it only while the catalog accepts heartbeats and
// the bucket is not known to be unreachable. It reports whether an outage has just ended.
func (p *Planner) Observe(v *View, now time.Time) (outage bool) {
	var earliest time.Duration
	gap := now.Sub(p.observed)
	switch {
	case p.observed.IsZero():
		p.leases, p.histories = map[segment.Shard]lease{}, map[string]history{}
	case gap > outageAfter+p.slack, p.catalogLost:
		outage, earliest = true, p.clock+reconnectWait
		p.layoutSince = p.clock // an exchange would prolong the recovery
	default:
		p.clock += gap
	}
	p.observed = now
	p.noteFailures(v)
	p.observePeers(v, earliest, gap > watchGap+p.slack)
	p.bucketFailed, p.catalogLost = false, false
	p.noteHealth()
	p.noteLayout(v)
	for i := range v.Shards {
		s := &v.Shards[i]
		l, known := p.leases[s.Row.Shard]
		if !known || !l.end.Equal(s.Row.LeaseEnd) {
			least := time.Duration(0)
			if s.Member() == "" {
				least = staticWait
			} else if !known && !v.Now.Before(s.Row.LeaseEnd) {
				// The lease may have ended in an outage that this member started too late to see.
				least = reconnectWait
			}
			l = lease{end: s.Row.LeaseEnd, deadline: p.clock + max(least, s.Row.LeaseEnd.Sub(v.Now))}
		}
		l.deadline = max(l.deadline, earliest)
		p.leases[s.Row.Shard] = l
	}
	return outage
}

// observePeers tracks every member that has a record or is named by a claim.
func (p *Planner) observePeers(v *View, earliest time.Duration, interrupted bool) {
	peers := make(map[string]peer, len(v.Members))
	for _, m := range v.Members {
		q, known := p.peers[m.ID]
		if !known {
			q.heard, q.deadline = p.clock-m.Age, p.clock+DeadAfter
		} else if m.Version != q.Version {
			q.heard, q.deadline, q.beating = p.clock, p.clock+DeadAfter, true
		}
		if m.Version != q.Version {
			q.seenAt = p.observed
		}
		p.timeStall(&q, m, earliest > 0, interrupted)
		reconnectBy := earliest
		if m.Quick {
			reconnectBy = min(earliest, p.clock+quickReconnectWait)
		}
		q.Member, q.present, q.deadline = m, true, max(q.deadline, reconnectBy)
		q.hasShards = v.hasPublishedShard(m.ID)
		peers[m.ID] = q
	}
	for i := range v.Shards {
		id := v.Shards[i].Member()
		if id == "" || peers[id].present {
			continue
		}
		q, known := p.peers[id]
		if !known {
			q.deadline = p.clock + DeadAfter
		}
		q.present, q.deadline = false, max(q.deadline, earliest)
		peers[id] = q
	}
	p.peers = peers
}

// Abandoned reports whether a reshard may close a shard of the view last observed without its owner.
// It waits less for a Quick member than a failover does, because every shard is about to move anyway.
func (p *Planner) Abandoned(s *Shard) bool {
	if !s.Published() {
		return false // the lease protects rows that may be only on the owner's disk
	}
	id := s.Member()
	if id == "" {
		return true
	}
	q := p.peers[id]
	silentOrSlow := p.suspect(id) || p.clock >= quickDrain+p.slackOf(id)
	return q.Quick && silentOrSlow || p.dead(id)
}

// dead reports whether a member has been silent for so long that its shards may be taken.
func (p *Planner) dead(id string) bool {
	return p.clock >= p.peers[id].deadline+p.slackOf(id)
}
