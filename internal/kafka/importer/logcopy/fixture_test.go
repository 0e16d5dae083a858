package logcopy

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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

// hung limits every wait.
const hung = 3 * time.Minute

// fixture is a fake source and a real target.
type fixture struct {
	testing.TB
	source        *fakeSource
	target        *kafkaclient.Cluster
	targetAddress string
	targetBroker  *broker.Broker
	uploadsPaused atomic.Bool
	tuning        tuning
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t, source: startSource(t, 3), tuning: defaultTuning()}
	const tick = 5 * time.Millisecond
	f.tuning.poll, f.tuning.retry, f.tuning.recheck, f.tuning.trim, f.tuning.patience = tick, tick, 10*tick, 10*tick, 10*tick
	f.tuning.holes = 10 * tick
	f.startTarget()
	f.target = must(kafkaclient.NewCluster("target", kafkaclient.Connection{Servers: []string{f.targetAddress}}, hung))
	t.Cleanup(f.target.Client.Close)
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) startTarget() {
	ctx := context.Background()
	n := must(node.Open(ctx, node.Config{Dir: f.TempDir(), MaxConns: node.DefaultMaxConns, Logger: slog.New(slog.DiscardHandler)}, node.ModeCreate))
	top := must(n.Bootstrap(ctx, 1))
	options := n.WriterOptions(top)
	options.Address, options.Config.MinFreeDisk, options.Config.SharedWindow = "http://127.0.0.1:1", -1, time.Millisecond
	options.Cut = func(step localtier.Step) error {
		for step == localtier.StepBuilt && f.uploadsPaused.Load() && f.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		return nil
	}
	w, b := must(localtier.Open(ctx, options)), must(broker.New(n, broker.RoleWriter, broker.Options{}))
	b.Serve(broker.CheckedWriter{Writer: w, Node: n, MinFreeDisk: -1}, top)
	l, services := testport.Listen(f), stack.New(b)
	f.targetAddress, f.targetBroker = l.Addr().String(), b
	f.check(services.Topics.Enable(ctx, topics.Options{Advertise: f.targetAddress}))
	server := kafka.NewServer(services, kafka.Options{Memory: memlimit.NewPool(256 << 20)})
	serving, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(serving, l, hung) })
	running.Go(func() { _ = services.Run(serving) })
	f.Cleanup(func() {
		cancel()
		running.Wait()
		f.check(errors.Join(w.Close(ctx), n.Close()))
	})
}

// createTopic creates a topic on both sides.
func (f *fixture) createTopic(name string, partitions int32, compacted bool) Topic {
	spec := Topic{Name: name, Partitions: partitions, Compacted: compacted, Expires: !compacted, DeleteRetention: 24 * time.Hour}
	spec.State = importwire.State{Phase: importwire.Copying, Source: "cluster/" + name, Started: time.Now()}
	copy(spec.SourceID[:], name)
	t := &fakeTopic{id: spec.SourceID}
	for i := range partitions {
		t.logs = append(t.logs, &fakeLog{leader: i % int32(len(f.source.addresses)), open: map[int64]int64{}})
	}
	f.source.locked(func() { f.source.topics[name] = t })
	f.createInTarget(spec)
	return spec
}

func (f *fixture) createInTarget(spec Topic) {
	configs := map[string]*string{importwire.Config: new(spec.State.String()), "retention.ms": new("-1")}
	if spec.Compacted {
		configs["cleanup.policy"] = new("compact")
	}
	must(f.target.Admin.CreateTopic(f.Context(), spec.Partitions, 1, configs, spec.Name))
}

func (f *fixture) openForWriting(spec Topic) {
	spec.State.Phase = importwire.Finished
	change := []kadm.AlterConfig{{Name: importwire.Config, Value: new(spec.State.String())}}
	f.check(must(f.target.Admin.AlterTopicConfigs(f.Context(), change, spec.Name))[0].Err)
}

// edit visits each of the source's partitions.
func (f *fixture) edit(spec Topic, change func(*fakeLog)) {
	f.source.locked(func() {
		for _, l := range f.source.topics[spec.Name].logs {
			change(l)
		}
	})
}

// fill appends 100 batches of one record each, with distinct keys.
func fill(l *fakeLog) {
	for range 100 {
		l.put("key"+strconv.FormatInt(l.end, 10), "epoch"+strconv.Itoa(int(l.epoch)))
	}
}

func (f *fixture) start(spec Topic, opts ...kgo.Opt) *Copier {
	seeded := func(address string) []kgo.Opt { return append(slices.Clip(opts), kgo.SeedBrokers(address)) }
	c := must(open(seeded(f.source.addresses[0]), seeded(f.targetAddress), f.tuning))
	f.Cleanup(func() {
		if c.Close(); c.target.memory.used.Load() != 0 {
			f.Errorf("the budget leaked %d bytes", c.target.memory.used.Load())
		}
	})
	c.Add(spec)
	return c
}

// await fails if the topic stops before the condition holds.
func (f *fixture) await(c *Copier, spec Topic, ok func(Progress) bool) Progress {
	f.Helper()
	for deadline := time.Now().Add(hung); ; time.Sleep(2 * time.Millisecond) {
		all := c.Progress()
		p := all[slices.IndexFunc(all, func(p Progress) bool { return p.Topic == spec.Name })]
		if ok(p) {
			return p
		}
		if p.Err != nil || time.Now().After(deadline) {
			f.Fatalf("unexpected progress: %+v", p)
		}
	}
}

func (f *fixture) ends(spec Topic) (ends []int64) {
	f.edit(spec, func(l *fakeLog) { ends = append(ends, l.end) })
	return ends
}

func (f *fixture) catchUp(c *Copier, spec Topic) *Copier {
	f.Helper()
	ends := f.ends(spec)
	f.await(c, spec, func(p Progress) bool {
		return p.CaughtUp() && slices.EqualFunc(p.Partitions, ends, func(at Position, end int64) bool { return at.Copied == end })
	})
	return c
}

func (f *fixture) wantStop(c *Copier, spec Topic, kind error, text string) {
	f.Helper()
	err := f.await(c, spec, func(p Progress) bool { return p.Err != nil }).Err
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		f.Fatalf("the topic stopped with %q, want %q and %q", err, kind, text)
	}
}

func (f *fixture) finish(c *Copier, spec Topic) int64 {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), hung)
	defer cancel()
	verified, err := c.Finish(ctx, spec.Name, f.ends(spec))
	if err != nil {
		f.Fatalf("%v: %+v", err, c.Progress())
	}
	return verified
}

func (f *fixture) targetOffset(spec Topic, index int32, timestamp int64) int64 {
	return must(f.target.Offset(f.Context(), kafkaclient.PartitionID{Topic: spec.Name, Index: index}, timestamp, readCommitted))
}

// wantCopy reads the target with kgo's decoder. It compares compacted topics by their live records.
func (f *fixture) wantCopy(spec Topic) {
	f.Helper()
	id := kafkaclient.PartitionID{Topic: spec.Name}
	f.edit(spec, func(l *fakeLog) {
		if start, end := f.targetOffset(spec, id.Index, earliest), f.targetOffset(spec, id.Index, latest); start != l.start || end != l.end {
			f.Fatalf("%v has the offsets %d to %d, want %d to %d", id, start, end, l.start, l.end)
		}
		var got []row
		for offset := l.start; offset < l.end; {
			fetched, next, err := f.target.Fetch(f.Context(), id, offset)
			f.check(err)
			for _, r := range fetched {
				got = append(got, row{r.Offset, string(r.Key), string(r.Value)})
			}
			offset = next
		}
		want := l.committed()
		if spec.Compacted {
			got, want = live(got), live(want)
		}
		if !slices.Equal(got, want) {
			f.Fatalf("%v has %.12v, want %.12v", id, got, want)
		}
		id.Index++
	})
}

func live(rows []row) []row {
	last := map[string]row{}
	for _, r := range rows {
		last[r.key] = r
	}
	return slices.DeleteFunc(rows, func(r row) bool { return r != last[r.key] || r.value == "" })
}
