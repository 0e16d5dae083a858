package importer

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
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

// server is a deployment with one writer.
type server struct {
	*cluster
	t    *testing.T
	conn kafkaclient.Connection
}

func startServer(t *testing.T) server { return startLimitedServer(t, topics.MaxTotalPartitions) }

func startLimitedServer(t *testing.T, partitionLimit int) server {
	ctx := context.WithoutCancel(t.Context())
	n := must(node.Open(ctx, node.Config{Dir: t.TempDir(), MaxConns: node.DefaultMaxConns, Logger: slog.New(slog.DiscardHandler)}, node.ModeCreate))
	top := must(n.Bootstrap(ctx, 1))
	o := n.WriterOptions(top)
	o.Address, o.Config.MinFreeDisk, o.Config.SharedWindow = "http://127.0.0.1:1", -1, time.Millisecond
	w, b := must(localtier.Open(ctx, o)), must(broker.New(n, broker.RoleWriter, broker.Options{}))
	b.Serve(broker.CheckedWriter{Writer: w, Node: n, MinFreeDisk: -1}, top)
	l, services := testport.Listen(t), stack.New(b)
	check(services.Topics.Enable(ctx, topics.Options{Advertise: l.Addr().String(), PartitionLimit: partitionLimit}))
	serving, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		check(kafka.NewServer(services, kafka.Options{Memory: memlimit.NewPool(256 << 20)}).Serve(serving, l, time.Minute))
	})
	running.Go(func() { _ = services.Run(serving) })
	conn := kafkaclient.Connection{Servers: []string{l.Addr().String()}}
	s := server{must(connect(ctx, "test", conn)), t, conn}
	t.Cleanup(func() {
		s.Client.Close()
		stop()
		running.Wait()
		check(errors.Join(w.Close(ctx), n.Close()))
	})
	return s
}

func (s server) client(opts ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append(s.conn.Options(), opts...)...))
	s.t.Cleanup(c.Close)
	return c
}

// create makes topics with one partition and one record.
func (s server) create(names ...string) {
	check(must(s.Admin.CreateTopics(s.t.Context(), 1, 3, nil, names...)).Error())
	s.produce("first", names...)
}

func (s server) produce(value string, names ...string) {
	var records []*kgo.Record
	for _, name := range names {
		records = append(records, &kgo.Record{Topic: name, Value: []byte(value)})
	}
	check(s.client().ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s server) commitAt(group, topic string, offset int64) {
	check(s.Admin.CommitAllOffsets(s.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, Metadata: "stream time"}}}))
}

func (s server) configure(topic string, change kadm.AlterConfig) {
	check(must(s.Admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{change}, topic))[0].Err)
}

func (s server) config(topic, name string) config {
	return s.configs(s.t.Context(), []string{topic})[topic].value[name]
}

func (s server) wantPhase(want importwire.Phase, names ...string) {
	s.t.Helper()
	for name, got := range s.states(s.t.Context(), names) {
		if got.err != nil || got.value.Phase != want {
			s.t.Errorf("%s is %+v, want %q", name, got, want)
		}
	}
}

// migration is two servers, and the events of all runs between them.
type migration struct {
	t        *testing.T
	from, to server
	mu       sync.Mutex
	events   []Event
}

func newMigration(t *testing.T) *migration {
	t.Parallel()
	return &migration{t: t, from: startServer(t), to: startServer(t)}
}

func (m *migration) options(names ...string) Options {
	return Options{Source: m.from.conn, Target: m.to.conn, Topics: names, Tick: 20 * time.Millisecond, Report: func(e Event) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if e.Progress == nil {
			m.events = append(m.events, e)
			m.t.Log(e.Kind, e.Topic, e.Message)
		}
	}}
}

func (m *migration) reported(kind EventKind, topic, part string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.events, func(e Event) bool { return e.Kind == kind && e.Topic == topic && strings.Contains(e.Message, part) })
}

func (m *migration) want(kind EventKind, topic, part string) {
	m.t.Helper()
	if !m.reported(kind, topic, part) {
		m.t.Errorf("no %s event of %q contains %q", kind, topic, part)
	}
}

func (m *migration) await(kind EventKind, topic, part string) {
	m.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !m.reported(kind, topic, part); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			m.t.Fatalf("no %s event of %q contains %q", kind, topic, part)
		}
	}
}

func (m *migration) follow() (stop func() error) {
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan error, 1)
	go func() { done <- Follow(ctx, m.options()) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	m.t.Cleanup(func() { _ = stop() })
	return stop
}
