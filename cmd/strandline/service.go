package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/strandline/strandline/auditor"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/memlimit"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// service is a process that owns shards and serves them over HTTP: what `up` and
// `writer` have in common.
type service struct {
	*app
	flags *ownerFlags
	tier  *tier
	log   *slog.Logger
	// shards are those of an epoch that this process owns; nil: all.
	shards func(catalog.Topology) ([]segment.Shard, error)
	auto   bool // --shards auto
	// autoAddress is the advertised address, with --shards auto.
	autoAddress string
	// open opens the writer; nil: openWriter. Tests look at what is served meanwhile.
	open func(ctx context.Context, top catalog.Topology, address string) (*localtier.Writer, error)

	// audited is the auditor beside the writer; nil: none.
	audited  *auditor.Auditor
	activity *activityLog
	room     *node.RewriteRoom // of its rewriting; nil: it looks at no disk

	reader   *coldload.Reader
	around   *surroundings
	stopping stopping
	tail     httpapi.Tail // where followers find the writer of the next epoch
	bodies   *httpapi.Bodies
	peers    *httpapi.Peers
	onRetry  func(producer string, rows int)
	now      atomic.Pointer[serving]
	lastLeft atomic.Pointer[[]node.LeftShard] // what the last look found
}

// serving is the writer of one epoch, and its routes.
type serving struct {
	writer *localtier.Writer
	top    catalog.Topology
	routes http.Handler
}

// run serves one epoch after another until ctx ends or a part fails.
func (s *service) run(ctx context.Context, top catalog.Topology, parts ...func(context.Context) error) error {
	if s.open == nil {
		s.open = s.openWriter
	}
	in, err := s.equip()
	if err != nil {
		return err
	}
	address, err := s.flags.listen.address(ctx)
	if err != nil {
		return err
	}
	epochs := &node.Epochs{
		Node: s.tier.Node, Serve: s.begin, CloseTimeout: s.flags.listen.shutdown,
		Open: func(ctx context.Context, top catalog.Topology) (*localtier.Writer, error) {
			return s.open(ctx, top, address)
		},
	}
	if err := epochs.Start(ctx, top); err != nil {
		if top.State != catalog.TopologyOpen {
			return ignoreCancel(ctx, err) // stopped while waiting for a reshard
		}
		return err
	}
	listener, part, err := s.connect(ctx, address, in)
	if err != nil {
		return errors.Join(err, s.now.Load().writer.Close(ctx))
	}
	if part != nil {
		parts = append(parts, part)
	}
	err = serveHTTP(ctx, &httpService{
		flags: &s.flags.listen, around: s.around, log: s.log, listener: listener, stopping: s.stopping,
		handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.now.Load().routes.ServeHTTP(w, r) }),
		parts:   append(parts, s.watchLeft, epochs.Run),
		leave:   func(ctx context.Context) { s.now.Load().writer.Leave(ctx) },
		flush:   func(ctx context.Context) error { return s.now.Load().writer.Flush(ctx) },
		finish:  func(ctx context.Context) error { return s.now.Load().writer.Close(ctx) },
	})
	s.log.Info("stopped", "requests", requestsOf(s.tier))
	return err
}

// equip makes what the epochs share, and the way in for logs.
func (s *service) equip() (in *logs, err error) {
	s.stopping, s.bodies = newStopping(), httpapi.NewBodies()
	if s.around, err = s.flags.listen.surround(s.log); err != nil {
		return nil, err
	}
	if in, err = s.openLogs(); err != nil {
		return nil, err
	}
	s.show(in)
	s.onRetry = in.CountRetry
	s.reader, err = coldload.New(s.tier.Catalog, s.tier.Reads, memlimit.Current().Reader())
	return in, err
}

// show gives what is watched from outside: status, metrics, logs that come in.
func (s *service) show(in *logs) {
	s.around.logs = in
	s.around.shown(s.tier)
	if s.tier.watch != nil {
		src := s.watched()
		src.OTLP = in.Counts
		s.tier.watch.Watch(src)
	}
}

// connect opens the listeners, of HTTP and of what part serves (nil: nothing more). It comes
// after recovery: only then may anyone connect.
func (s *service) connect(ctx context.Context, address string, in *logs) (_ net.Listener, part func(context.Context) error, err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, nil, fmt.Errorf("serve HTTP: %w; use another --http", err)
	}
	s.sayListening(s.around.scheme(), listener.Addr())
	if s.audited != nil {
		s.log.Info("web console", "url", fmt.Sprintf("%s://%s/", s.around.scheme(), listener.Addr()))
	}
	if part, err = in.listen(ctx); err != nil {
		return nil, nil, errors.Join(err, listener.Close())
	}
	return listener, part, nil
}

// begin puts the routes of an epoch's writer in place.
func (s *service) begin(ctx context.Context, w *localtier.Writer, top catalog.Topology) {
	deps := httpapi.Deps{
		Writer: s.serving(w), Reader: s.reader, Catalog: s.tier.Catalog, Trimmer: s.tier.Catalog,
		Epoch: top.Epoch, Shards: top.Shards, Logger: s.log, Tail: &s.tail, Bodies: s.bodies, Peers: s.peers, AutoAddress: s.autoAddress,
		Ack: s.flags.writer.Ack, LogsAck: localtier.Ack(s.flags.otlp.ack),
		Status: func(ctx context.Context, objects bool) (any, error) {
			st, err := statusOf(ctx, s.tier, objects)
			if err != nil {
				return nil, err
			}
			st.Shards, st.RewritingHeld = shardsOf(w), s.room.Held()
			st.Left, err = s.left(ctx, top, w.Status())
			return st.served(s.activity, w.Ready()), err
		},
		Served:   func() any { return shardsOf(w) },
		Explain:  s.tier.answer,
		Stopping: s.stopping.drains,
	}
	deps.Streams = streamops.New(s.tier.Catalog, s.tier.Reads, s.reader)
	s.around.fill(&deps)
	s.now.Store(&serving{w, top, httpapi.Handler(deps)})
	left, err := s.left(ctx, top, w.Status())
	sayLeft(s.log, left, err)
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
	if o.Auto = s.auto; o.Auto {
		address = withHostName(address)
	}
	o.Shards, o.Address, o.Steal = shards, s.flags.listen.advertised(address, s.around), s.flags.steal
	if s.auto {
		s.autoAddress = o.Address
	}
	o.Config, o.Trace, o.OnRetry = memlimit.Current().Writer(s.flags.writer, top.Shards), s.tier.watch.Appends(), s.onRetry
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
