package sim

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
)

// consumerMember uses the consumer protocol (KIP-848). It keeps consuming a revoked partition until
// its next heartbeat.
type consumerMember struct {
	*member
	id       membership.Identity
	epoch    int32
	assigned membership.Partitions
	answered bool // its last heartbeat was, so the next can omit what is unchanged
}

func (m *consumerMember) identity() (membership.Identity, int32) { return m.id, m.epoch }

func (m *consumerMember) heartbeat() {
	k := m.p.sim.check
	if keep := k.byName(m.assigned); len(keep) < len(m.owned) {
		m.p.hit("group revocation")
		m.commit()
		m.own(keep)
	}
	b := membership.Beat{Identity: m.id, ClientID: m.p.name, Epoch: m.epoch, Owned: m.assigned.Union(nil)}
	if !m.answered {
		b.Topics, b.RebalanceTimeout = topicNames, new(15*time.Second+m.p.sim.cfg.slow.patience)
	}
	reply, err := m.beat(b)
	switch m.answered = err == nil; {
	case chainread.IsAny(err, membership.ErrUnknownMember, membership.ErrFencedEpoch):
		m.epoch, m.assigned = membership.JoinEpoch, nil
		m.own(nil)
	case err == nil:
		if m.epoch = reply.Epoch; reply.Assigned != nil {
			m.assigned = reply.Assigned
			m.own(append(m.partitions(), k.byName(m.assigned)...))
		}
	}
}

func (m *consumerMember) beat(b membership.Beat) (membership.BeatReply, error) {
	if bug := m.p.sim.cfg.Hooks.Beat; bug != nil {
		bug(&b)
	}
	return send(m.topicClient, "beat", groupName, func(ctx context.Context, t *topicServer) (membership.BeatReply, error) {
		return t.groups().Beat(ctx, groupName, b)
	})
}

func (m *consumerMember) leave() {
	_, _ = m.beat(membership.Beat{Identity: m.id, Epoch: membership.LeaveEpoch}) // otherwise its session ends
}
