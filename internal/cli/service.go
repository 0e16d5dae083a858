package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka"
	kafkarelay "github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// service is a process that owns shards and serves them over HTTP: what `up` and
// `writer` have in common.
type service struct {
	*serverCommands
	flags *ownerFlags
	tier  *tier
	log   *slog.Logger
	// shards are those of an epoch that this process owns; nil: all.
	shards func(catalog.Topology) ([]segment.Shard, error)
	auto   bool // it shares the shards with the other automatic writers
	// open opens the writer; nil: openWriter. Tests look at what is served meanwhile.
	open func(ctx context.Context, top catalog.Topology, address string) (*localtier.Writer, error)

	// audited is the auditor beside the writer; nil: none.
	audited  *auditor.Auditor
	activity *activityLog
	room     *node.RewriteRoom // of its rewriting; nil: it looks at no disk

	broker    *broker.Broker
	stack     *stack.Stack
	remote    *httpapi.Remote
	bodies    *httpapi.Bodies
	kafka     *kafka.Server      // nil without --kafka
	relay     *kafkarelay.Router // likewise
	runID     string             // identifies an automatic writer's process
	arrival   *assign.Arrival    // nil unless the others find this writer by name
	isolation *isolation.Monitor // nil for a static writer
	around    *surroundings
	stopping  server.Stopping
	onRetry   func(producer string, rows int)
	writer    server.Writer
	lastLeft  atomic.Pointer[[]node.LeftShard] // what the last look found

	kafkaAddress, externalAddress, entryAddress string // as advertised; set before HTTP is served
}

// run serves one epoch after another until ctx ends or a part fails.
func (s *service) run(ctx context.Context, top catalog.Topology, parts ...func(context.Context) error) error {
	defer runtime.KeepAlive(s.paceCollector())
	if s.open == nil {
		s.open = s.openWriter
	}
	address, err := s.flags.listen.address(ctx)
	if err != nil {
		return err
	}
	in, err := s.equip(address)
	if err != nil {
		return err
	}
	endVolume, err := s.useVolume(ctx, address)
	if err != nil {
		return err
	}
	defer endVolume()
	tasks, err := s.writer.Start(ctx, server.WriterConfig{
		Node: s.tier.Node, Stack: s.stack, Logger: s.log, Auditor: s.audited, Room: s.room,
		MinFreeDisk: s.flags.writer.MinFreeDisk, Migrated: s.tier.newer, CloseTimeout: s.flags.listen.shutdown, OnEpoch: s.warnOfEpoch,
		Open: func(ctx context.Context, top catalog.Topology) (*localtier.Writer, error) {
			return s.open(ctx, top, address)
		},
	}, top)
	if err != nil {
		if top.State != catalog.TopologyOpen {
			return ignoreCancel(ctx, err) // stopped while waiting for a reshard
		}
		return err
	}
	listener, others, err := s.connect(ctx, address, in)
	if err != nil {
		return errors.Join(err, s.writer.Close(ctx))
	}
	parts = append(parts, others...)
	parts = append(parts, s.tier.reportRequests)
	for _, task := range tasks {
		parts = append(parts, task.Run)
	}
	err = s.flags.listen.serve(ctx, s.around, &server.HTTP{
		Logger: s.log, Listener: listener, Stopping: s.stopping,
		Parts:  append(parts, s.watchLeft, s.broker.WatchOwners, s.isolation.Run, s.stack.Lag.Run, s.stack.Topics.RunMetrics),
		Leave:  func(ctx context.Context) { s.writer.Epoch().Leave(ctx) },
		Flush:  func(ctx context.Context) error { return s.writer.Epoch().Flush(ctx) },
		Finish: s.writer.Close,
	}, s.handler())
	s.log.Info("stopped", "requests", requestsOf(s.tier))
	return err
}

// equip makes what the epochs share, and the way in for logs.
func (s *service) equip(address string) (in *logs, err error) {
	s.stopping = server.NewStopping()
	if s.around, err = s.flags.listen.surround(s.log, s.flags.otlp.grpc); err != nil {
		return nil, err
	}
	if s.remote, err = s.newRemote(); err != nil {
		return nil, err
	}
	s.tier.measureRequests(health.WriterRequests, func() string { return s.advertised(address) }, s.audited)
	o := broker.Options{Logger: s.log, Remote: s.remote, Stopping: s.stopping.Drains}
	o.Process, o.Writers = s.process(), writerProbe{s.remote.Transport}
	o.Process.Entry = func() health.KafkaEntry { return s.entryStatus(address) }
	if s.auto {
		o.AutoAddress, s.runID = s.advertised(address), rand.Text()
		s.arrival = assign.NewArrival(o.AutoAddress)
		s.isolation = isolation.NewMonitor(s.remote.HasCatalog, s.log)
		o.Reached, o.Serving = s.arrival.Ready, s.isolation.Serving
	}
	if s.broker, err = s.around.newBroker(s.tier, broker.RoleWriter, o); err != nil {
		return nil, err
	}
	if in, err = s.openLogs(); err != nil {
		return nil, err
	}
	s.stack, s.bodies = stack.New(s.broker), httpapi.NewBodies()
	if s.kafka, err = s.newKafkaServer(address); err != nil {
		return nil, err
	}
	s.show(in)
	s.onRetry = in.CountRetry
	return in, nil
}

// advertised is the URL at which others reach this writer.
func (s *service) advertised(address string) string {
	if s.auto {
		address = withHostName(address)
	}
	return s.flags.listen.advertised(address, s.around)
}

// show gives what is watched from outside: status, metrics, logs that come in.
func (s *service) show(in *logs) {
	s.around.logs = in
	s.around.shown(s.tier)
	if s.tier.watch != nil {
		src := s.watched()
		src.OTLP, src.Lag, src.Topics = in.Counts, s.stack.Lag.Metrics, s.stack.Topics.Metrics
		src.Callers = s.broker.Accounts().Usage
		if s.kafka != nil {
			src.Kafka, src.Hops, src.Links = s.kafka.Stats, s.relay.Stats, s.relay.Links().Stats
		}
		s.tier.watch.Watch(src)
	}
}

// connect opens the listeners, of HTTP and of the protocols that parts serve. It comes
// after recovery: only then may anyone connect.
func (s *service) connect(ctx context.Context, address string, in *logs) (_ net.Listener, parts []func(context.Context) error, err error) {
	var kafkaListeners []kafkaListener
	defer func() {
		if err != nil {
			for _, l := range kafkaListeners {
				err = errors.Join(err, l.Close())
			}
		}
	}()
	if s.kafka != nil { // first, because it can refuse the prefix, and HTTP's address announces readiness
		if kafkaListeners, err = s.listenKafka(ctx); err != nil {
			return nil, nil, err
		}
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, nil, fmt.Errorf("serve HTTP: %w; use another --http", err)
	}
	s.sayListening(s.around.scheme(), listener.Addr())
	if s.audited != nil {
		s.log.Info("web console", "url", fmt.Sprintf("%s://%s/", s.around.scheme(), listener.Addr()))
	}
	if part, err := in.listen(ctx); err != nil {
		return nil, nil, errors.Join(err, listener.Close())
	} else if part != nil {
		parts = append(parts, part)
	}
	for _, l := range kafkaListeners {
		parts = append(parts, s.kafkaPart(l))
	}
	return listener, parts, nil
}

// warnOfEpoch reports what a new epoch leaves unserved.
func (s *service) warnOfEpoch(ctx context.Context, e *server.Epoch) {
	s.warnOfShardsWithoutPort(e.Topology.Shards)
	left, err := s.left(ctx, e.Topology, e.Writer)
	sayLeft(s.log, left, err)
}

func (s *service) handler() http.Handler {
	routes := s.around.handler(httpapi.Deps{
		Broker: s.broker, Stack: s.stack, Remote: s.remote, Bodies: s.bodies, Run: s.runID, Isolation: s.isolation, Logger: s.log, EffectiveAck: s.effectiveAck, LogsAck: localtier.Ack(s.flags.otlp.ack),
	})
	if s.relay == nil {
		return routes
	}
	return s.relay.Handler(routes)
}

func (s *service) effectiveAck(ack localtier.Ack) localtier.Ack {
	if now := s.writer.Epoch(); now != nil {
		return now.Writer.EffectiveAck(ack)
	}
	return cmp.Or(ack, s.flags.writer.Ack)
}

// process is this writer's part of the status.
func (s *service) process() health.Process {
	p := health.Process{
		Shards: s.writer.Shards,
		Outage: s.writer.Outage,
		Left: func(ctx context.Context) ([]node.LeftShard, error) {
			now := s.writer.Epoch()
			return s.left(ctx, now.Topology, now.Writer)
		},
		RewritingHeld: s.room.Held,
	}
	if s.activity != nil {
		p.Audit = s.activity.sample
	}
	return p
}

func (s *service) openWriter(ctx context.Context, top catalog.Topology, address string) (*localtier.Writer, error) {
	if s.tier.Dir == "" {
		return nil, usage("--dir is required for the writer's segments")
	}
	shards, err := s.shards(top)
	if err != nil {
		return nil, err
	}
	o := s.tier.WriterOptions(top)
	o.Auto, o.Shards, o.Address, o.Steal = s.auto, shards, s.advertised(address), s.flags.steal
	o.Config, o.Trace, o.OnRetry = memlimit.Current().Writer(s.flags.writerConfig(), top.Shards), s.tier.watch.Appends(), s.onRetry
	if s.auto {
		o.Network = assign.Network{
			Run: s.runID, Identify: s.remote.Identify, Arrival: s.arrival, Isolation: s.isolation, Partitions: s.stack.Topics.PartitionsPerShard,
		}
	}
	return localtier.Open(ctx, o)
}

// requestsOf sums what this process asked of its stores, by operation.
func requestsOf(t *tier) map[string]int64 {
	sum := map[string]int64{}
	for _, s := range t.Stores() {
		for op, n := range s.Counters().Requests {
			sum[string(op)] += n
		}
	}
	return sum
}
