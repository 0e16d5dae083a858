package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/health"
)

// readerFlags are the knobs of `reader`.
type readerFlags struct {
	backend backendFlags
	listen  listenFlags
	caller  callerFlags
	poll    time.Duration
}

// Bounds of --follow-poll: each follower asks the catalog so often.
const (
	defaultFollowPoll = time.Second
	minFollowPoll     = 50 * time.Millisecond
	maxFollowPoll     = time.Minute
)

func (a *serverCommands) readerCommand() *cobra.Command {
	r := &readerFlags{}
	cmd := &cobra.Command{
		Use:   "reader",
		Short: "Run a stateless HTTP server for reads",
		Long: "Serves rows, stream listings, status and explain from the catalog and bucket. Any number of readers can run, and none " +
			"needs a local disk. If a writer may have local rows, a read asks it for them, or fails. Reads continue if one bucket of a replicated set is" +
			" unreachable.\n\n" +
			"A reader needs only read access to the catalog and bucket. It passes requests for prefix cursors to a writer, which stores their changes. " +
			"Appends, trims, deletes and other consumer requests return 421 with the owner's address, or 501.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.reader(cmd.Context(), r) },
	}
	f := cmd.Flags()
	r.backend.register(f)
	r.backend.cache.register(f)
	r.listen.register(f, defaultHTTP)
	r.caller.register(f)
	f.DurationVar(&r.poll, "follow-poll", defaultFollowPoll, "interval between catalog polls for new rows when following, 50ms to 1m")
	a.check("reader", r.validate)
	return cmd
}

// validate reports every fault at once.
func (r *readerFlags) validate() error {
	errs := []error{r.backend.validate(), r.listen.validate(), r.caller.validate()}
	if r.listen.http == "" {
		errs = append(errs, errors.New("--http: a listen address is required"))
	}
	if r.poll < minFollowPoll || r.poll > maxFollowPoll {
		errs = append(errs, fmt.Errorf("--follow-poll %v: must be %v to %v", r.poll, minFollowPoll, maxFollowPoll))
	}
	if err := errors.Join(errs...); err != nil {
		return usage("%w", err)
	}
	return nil
}

// Looks of a reader. One that has not reached catalog and bucket for readerPatience sends
// its clients elsewhere.
const (
	readerLooks    = 2 * time.Second
	readerPatience = 10 * time.Second
)

func (a *serverCommands) reader(ctx context.Context, r *readerFlags) error {
	if err := r.validate(); err != nil {
		return err
	}
	log, err := a.logger()
	if err != nil {
		return err
	}
	surviveHangups()
	return r.listen.within(ctx, log, func() error { return a.readerUntil(ctx, r, log) })
}

// readerUntil is reader, from its first look to its last close.
func (a *serverCommands) readerUntil(ctx context.Context, r *readerFlags, log *slog.Logger) (err error) {
	if err := free(ctx, port{"--http", r.listen.http}); err != nil {
		return err
	}
	r.backend.cache.log, r.backend.reader = log, true
	t, err := r.backend.openWith(ctx, a.app, node.ModeCold, node.OpenWhenCreated)
	if err != nil {
		return ignoreCancel(ctx, err)
	}
	defer func() { err = r.listen.closing(err, t) }()
	if err := r.listen.telemetry.start(ctx, "reader", t, log); err != nil {
		return err
	}
	around, err := r.listen.surround(log)
	if err != nil {
		return err
	}
	around.shown(t)
	s := &readService{serverCommands: a, flags: r, tier: t, log: log, around: around}
	return s.run(ctx)
}

// readService serves reads of the epochs there are.
type readService struct {
	*serverCommands
	flags    *readerFlags
	tier     *tier
	log      *slog.Logger
	around   *surroundings
	broker   *broker.Broker
	pulse    *pulse
	stopping server.Stopping
}

func (s *readService) run(ctx context.Context) (err error) {
	s.pulse = newPulse(s.tier.readerProbe(), readerLooks, func() time.Duration { return readerPatience })
	s.stopping = server.NewStopping()
	own, err := s.flags.caller.open()
	if err != nil {
		return err
	}
	s.tier.measureRequests(health.ReaderRequests, func() string { return s.around.address }, nil)
	s.broker, err = s.around.newBroker(s.tier, broker.RoleReader, broker.Options{
		Remote: &httpapi.Remote{Transport: relayTransport(*own, &s.flags.listen), Deployment: s.tier.Deployment},
		Logger: s.log, FollowPoll: s.flags.poll, Stopping: s.stopping.Drains, ReadyCheck: func(context.Context) error { return s.pulse.ready() },
	})
	if err != nil {
		return err
	}
	if s.tier.watch != nil {
		src := s.tier.watched()
		src.Ready, src.Callers = s.pulse.ready, s.broker.Accounts().Usage
		s.tier.watch.Watch(src)
	}
	if err := s.firstEpoch(ctx); err != nil {
		return ignoreCancel(ctx, err)
	}
	listener, err := net.Listen("tcp", s.flags.listen.http)
	if err != nil {
		return fmt.Errorf("serve HTTP: %w; use another --http", err)
	}
	s.sayListening(s.around.scheme(), listener.Addr())
	err = s.flags.listen.serve(ctx, s.around, &server.HTTP{
		Logger: s.log, Listener: listener, Stopping: s.stopping, Parts: []func(context.Context) error{s.pulse.run, s.follow},
	}, s.around.handler(httpapi.Deps{Broker: s.broker, Logger: s.log}))
	s.log.Info("stopped", "requests", requestsOf(s.tier))
	return err
}

// firstEpoch waits a while for the epoch that routes need.
func (s *readService) firstEpoch(ctx context.Context) error {
	for end := time.Now().Add(node.BootstrapTimeout); ; {
		err := s.broker.Refresh(ctx)
		if !errors.Is(err, broker.ErrNoEpoch) || time.Now().After(end) {
			return err
		}
		if err := wakeup.Wait(ctx, node.BootstrapPoll); err != nil {
			return err
		}
	}
}

// follow goes on to the next epoch once it is there.
func (s *readService) follow(ctx context.Context) error {
	var failed error
	wakeup.Poll{Every: node.EpochEvery, FixedRate: true}.Run(ctx, func(ctx context.Context) error {
		if err := s.broker.Refresh(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrUnavailable) { // the readiness check reports an unavailable catalog
			failed = err
			return wakeup.ErrStop
		}
		return nil
	})
	return failed
}
