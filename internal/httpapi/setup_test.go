package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/otlp/otlpconvert"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/isolation"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// setup describes a test's broker and server.
type setup struct {
	Writer  broker.Writer
	Reader  broker.Reader
	Classes objstore.Classes
	Catalog catalog.Catalog
	Trimmer broker.Trimmer
	Streams *streamops.Manager
	Epoch   segment.Epoch
	Shards  uint32

	AutoAddress      string
	Hold, FollowPoll time.Duration
	ReadyCheck       func(context.Context) error
	Serving          isolation.Signal
	Stopping         <-chan struct{}
	Outage           func() *localtier.Outage

	Tokens *access.Tokens
	Events catalog.Catalog

	Remote        *Remote
	Bodies        *Bodies
	Ack, LogsAck  localtier.Ack
	Status        func(ctx context.Context, objects bool) (*health.Status, error)
	Explain       func(ctx context.Context, q broker.Question) (*check.Explanation, error)
	Holds         func() []string
	Guard, Wrap   func(string, http.Handler) http.Handler
	Logs, Metrics http.Handler
	LogsForm      func(http.Handler) http.Handler
}

func (s setup) deps() Deps {
	role := broker.RoleReader
	if s.Writer != nil {
		role = broker.RoleWriter
	} else if s.Reader == nil && s.Catalog != nil {
		role = broker.RoleAuditor
	}
	o := broker.Options{AutoAddress: s.AutoAddress, Hold: s.Hold, FollowPoll: s.FollowPoll, ReadyCheck: s.ReadyCheck, Stopping: s.Stopping, Serving: s.Serving}
	o.Process.Outage = s.Outage
	if s.Remote != nil {
		o.Remote = s.Remote
	}
	if s.Tokens != nil {
		o.Tokens, s.Guard = s.Tokens, s.Tokens.GuardScope
	}
	if s.Catalog == nil {
		s.Catalog = stateless{}
	}
	parts := broker.Parts{Events: s.Events, Catalog: s.Catalog, Reader: s.Reader, Classes: s.Classes, Trimmer: s.Trimmer, Streams: s.Streams}
	if s.Trimmer != nil {
		parts.WriterOptions = func(top catalog.Topology) localtier.Options {
			return localtier.Options{Catalog: s.Catalog, Classes: s.Classes, Topology: top}
		}
	}
	if s.Status != nil || s.Explain != nil {
		parts.Inspector = inspector{&s}
	}
	b := parts.New(role, o)
	b.Serve(s.Writer, catalog.Topology{Epoch: s.Epoch, Shards: s.Shards})
	return Deps{
		Broker: b, Remote: s.Remote, Bodies: s.Bodies, EffectiveAck: func(ack localtier.Ack) localtier.Ack { return cmp.Or(ack, s.Ack) }, LogsAck: s.LogsAck, Holds: s.Holds,
		Guard: s.Guard, Wrap: s.Wrap, Logs: s.Logs, Metrics: s.Metrics, LogsForm: s.LogsForm, ConvertOTLP: otlpconvert.JSON,
	}
}

func handlerOf(s setup) http.Handler { return Handler(s.deps()) }

func serverOf(s setup) *server { return newServer(s.deps()) }

type inspector struct{ of *setup }

func (i inspector) Status(ctx context.Context, q broker.StatusQuery) (*health.Status, error) {
	return i.of.Status(ctx, q.Objects)
}

func (i inspector) Explain(ctx context.Context, q broker.Question) (*check.Explanation, error) {
	if i.of.Explain == nil {
		return nil, check.ErrNothing
	}
	return i.of.Explain(ctx, q)
}

func emptyStatus(context.Context, bool) (*health.Status, error) { return &health.Status{}, nil }
