package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/health"
)

// auditorLooks is how often an auditor's pulse is taken; what it may miss is its grace, and
// where that is short, one look: the last good one is as old as a turn before the next.
const auditorLooks = 10 * time.Second

// auditorPatience is how long ago the last good look of an auditor with this grace may be.
func auditorPatience(grace time.Duration) time.Duration { return max(grace, 2*auditorLooks) }

// auditService is an auditor that can be asked how it is.
type auditService struct {
	*serverCommands
	flags *listenFlags
	tier  *tier
	aud   *auditor.Auditor
	log   *slog.Logger
}

// run runs the duties until ctx ends, and serves meanwhile.
func (s *auditService) run(ctx context.Context) error {
	around, err := s.flags.surround(s.log)
	if err != nil {
		return err
	}
	around.shown(s.tier)
	listener, err := net.Listen("tcp", s.flags.http)
	if err != nil {
		return fmt.Errorf("serve HTTP: %w; use another --http", err)
	}
	stop := server.NewStopping()
	grace := &readGrace{catalog: s.tier.Catalog, value: catalog.DefaultReadGrace}
	p := newPulse(func(ctx context.Context) error {
		return errors.Join(grace.read(ctx), s.tier.answers(ctx))
	}, auditorLooks, func() time.Duration { return auditorPatience(grace.get()) })
	activity := &activityLog{auditor: s.aud}
	b, err := around.newBroker(s.tier, broker.RoleAuditor, broker.Options{
		Logger: s.log, Stopping: stop.Drains, ReadyCheck: func(context.Context) error { return p.ready() },
		Process: health.Process{Audit: activity.sample},
	})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	deps := httpapi.Deps{
		Broker: b, Logger: s.log,
		// Not unready for these: a restart or another process would hold them, too.
		Holds: func() []string { return s.aud.Summary().Holds },
	}
	src := s.tier.audited(s.tier.watched(), s.aud)
	src.Ready = p.ready
	s.tier.watch.Watch(src)
	s.sayListening(around.scheme(), listener.Addr())
	return s.flags.serve(ctx, around, &server.HTTP{
		Logger: s.log, Listener: listener, Stopping: stop, Parts: []func(context.Context) error{auditing(s.aud), p.run, activity.run},
	}, around.handler(deps))
}
