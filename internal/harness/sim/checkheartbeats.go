package sim

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

const heartbeatLost = "acknowledged heartbeat lost"

// heartbeatWatcher sees an automatic writer's catalog calls as the writer does, after the faults.
type heartbeatWatcher struct {
	catalog.Catalog
	p *process
}

func (p *process) watchHeartbeats(c catalog.Catalog) catalog.Catalog {
	if !p.automatic() {
		return c
	}
	return heartbeatWatcher{c, p}
}

func (c heartbeatWatcher) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	stored, err := c.Catalog.UpdateState(ctx, changes...)
	if err == nil && len(changes) == 1 && isHeartbeat(changes[0]) {
		c.p.heartbeat.Store(&stored[0])
	}
	return stored, err
}

// applyHeartbeat requires, without exemptions, that a writer reports a lost heartbeat before it replaces it.
func (c *assignmentChecker) applyHeartbeat(ctx context.Context, change catalog.StateChange) ([]catalog.StateRecord, error) {
	s, acknowledged := c.p.sim, c.p.heartbeat.Load()
	before, _ := s.cat.GetState(ctx, change.Key) // zero if there is none
	stored, err := c.Catalog.UpdateState(ctx, change)
	lost := acknowledged != nil && before.Key == acknowledged.Key && before.Version < acknowledged.Version
	if err != nil || !lost {
		return stored, err
	}
	c.p.hit(heartbeatLost)
	if e, err := lostcommits.ReadEvidence(context.Background(), s.cat); e == nil {
		s.check.violated(ruleUnreported, "the catalog lost a heartbeat of %s, which sent another without a report (%v)", c.p.name, err)
	}
	return stored, nil
}
