package undelete

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/objstore"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// site is a running deployment and its backup.
type site struct {
	*testing.T
	ctx   context.Context
	node  *node.Node
	vault *objstore.Store
	conn  kafkaclient.Connection
	admin *kadm.Client
	http  *client.Client
}

func newSite(t *testing.T) *site {
	t.Parallel()
	return startSite(t)
}

func startSite(t *testing.T) *site {
	ctx, stop := context.WithCancel(context.Background())
	n := must(node.Open(ctx, node.Config{Dir: t.TempDir(), MaxConns: node.DefaultMaxConns, Logger: slog.New(slog.DiscardHandler)}, node.ModeCreate))
	must(n.Bootstrap(ctx, 2))
	b := must((&index{Node: n}).openWriter(ctx))
	l, services := testport.Listen(t), stack.New(b)
	check(services.Topics.Enable(ctx, topics.Options{Advertise: l.Addr().String(), Prefix: "k/"}))
	var running sync.WaitGroup
	running.Go(func() {
		check(kafka.NewServer(services, kafka.Options{Memory: memlimit.NewPool(listenerBytes)}).Serve(ctx, l, 0))
	})
	running.Go(func() { check(services.Run(ctx)) })
	t.Cleanup(func() {
		stop()
		running.Wait()
		check(n.Close())
	})
	s := &site{T: t, ctx: t.Context(), node: n, conn: kafkaclient.Connection{Servers: []string{l.Addr().String()}}}
	s.vault = must(objstore.New(memstore.New(memstore.Options{}), objstore.Config{}))
	s.admin = kadm.NewClient(s.kafka())
	transport := httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: b, Logger: n.Logger})}
	s.http = must(client.New(client.Config{URL: "http://localhost", HTTP: &http.Client{Transport: transport}}))
	return s
}

func newSlowSite(t *testing.T) *site {
	if testing.Short() {
		t.Skip("restores many times")
	}
	return newSite(t)
}

func (s *site) kafka(opts ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append(append(s.conn.Options(), kgo.RecordPartitioner(kgo.ManualPartitioner())), opts...)...))
	s.Cleanup(c.Close)
	return c
}

func (s *site) snapshot() *backup.Manifest {
	check(s.http.Flush(s.ctx))
	return must(backup.Run(s.ctx, backup.RunOptions{Source: s.node.Classes, To: s.vault, Now: time.Now, NewID: uuid.New, Wait: wakeup.Wait}))
}

func (s *site) options(name, as string) Options {
	return Options{
		Backup: must(backup.Open(s.ctx, s.vault)), Name: name, As: as, Tick: 100 * time.Millisecond,
		Report: func(importer.Event) {}, Logger: slog.New(slog.NewTextHandler(s.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
}

// killAt returns a context that ends when a step is reported.
func (s *site) killAt(o *Options, step string) context.Context {
	ctx, kill := context.WithCancel(s.ctx)
	o.Report = func(e importer.Event) {
		if strings.Contains(e.Message, step) || string(e.Kind) == step {
			kill()
		}
	}
	return ctx
}

func (s *site) wantError(err, kind error, part string) {
	s.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), part) {
		s.Fatalf("got %v, want %q with %q", err, kind, part)
	}
}
