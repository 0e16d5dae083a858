package broker

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/auditor"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/memory"
	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/internal/service/rebuild"
	"github.com/strandline/strandline/internal/state/journal"
	"github.com/strandline/strandline/internal/state/mirrortable"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/state/verbs"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/memstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// topicSite is a deployment in memory, in virtual time.
type topicSite struct {
	t       *testing.T
	cat     catalog.Catalog
	bucket  *memstore.Driver
	classes objstore.Classes
	reads   *objstore.Store // the same bucket; only brokers read through it
	tokens  Authorizer
	started int
	// advertise replaces the Kafka address of new writers.
	advertise string
	// queries counts the catalog calls that are made with a context from counted.
	queries atomic.Int64
}

type countedKey struct{}

func (x *topicSite) counted() context.Context {
	return context.WithValue(x.t.Context(), countedKey{}, true)
}

// inTopicSite must not be parallel; see segment.KeepCoders.
func inTopicSite(t *testing.T, shards uint32, test func(*testing.T, *topicSite)) {
	segment.KeepCoders(16)
	synctest.Test(t, func(t *testing.T) {
		x := &topicSite{t: t, cat: memory.New(memory.Options{}), bucket: memstore.New(memstore.Options{})}
		x.reads = mustGet(objstore.New(x.bucket, objstore.Config{}))(t)
		x.classes = objstore.Classes{string(segment.ClassStandard): {mustGet(objstore.New(x.bucket, objstore.Config{}))(t)}}
		mustGet(check.Ensure(t.Context(), x.cat, x.classes))(t)
		mustGet(x.cat.SeedReadGrace(t.Context(), time.Minute))(t)
		mustGet(x.cat.SeedOrphanGrace(t.Context(), time.Hour))(t)
		mustGet(x.node(nil).Bootstrap(t.Context(), shards))(t)
		test(t, x)
	})
}

func mustGet[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func (x *topicSite) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *topicSite) want(err, kind error) {
	x.t.Helper()
	if !isAny(err, kind) {
		x.t.Fatalf("got the error %v, want %v", err, kind)
	}
}

// node loses its catalog once dead is set.
func (x *topicSite) node(dead *atomic.Bool) *node.Node {
	cat := verbs.Around(x.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		if ctx.Value(countedKey{}) != nil {
			x.queries.Add(1)
		}
		if dead != nil && dead.Load() {
			return catalog.ErrUnavailable
		}
		return do(ctx)
	})
	return &node.Node{
		Catalog: journal.New(cat, x.classes).Catalog(), Direct: x.cat, Dir: x.t.TempDir(),
		Classes: x.classes, Reads: objstore.Classes{string(segment.ClassStandard): {x.reads}},
	}
}

func (x *topicSite) newest() catalog.Topology {
	return node.Newest(mustGet(x.cat.Topologies(x.t.Context()))(x.t))
}

// topicWriter is a writer with an empty disk and a Kafka address.
type topicWriter struct {
	*Session
	x    *topicSite
	w    *localtier.Writer
	dead atomic.Bool
	stop func()
}

// start takes some shards, or all.
func (x *topicSite) start(shards ...segment.Shard) *topicWriter {
	x.t.Helper()
	x.started++
	w, top := &topicWriter{x: x}, x.newest()
	n := x.node(&w.dead)
	o := n.WriterOptions(top)
	o.Shards, o.Steal, o.Address, o.Config.MinFreeDisk = shards, true, fmt.Sprintf("http://writer-%d.invalid", x.started), 1
	o.Cut = func(localtier.Step) error {
		if w.dead.Load() {
			return catalog.ErrUnavailable
		}
		return nil
	}
	w.w = mustGet(localtier.Open(x.t.Context(), o))(x.t)
	b := mustGet(New(n, RoleWriter, Options{Tokens: x.tokens}))(x.t)
	b.Serve(w.w, top)
	ctx, cancel := context.WithCancel(x.t.Context())
	x.must(b.EnableTopics(ctx, TopicOptions{Advertise: cmp.Or(x.advertise, fmt.Sprintf("broker-%v.invalid:9092", len(shards)+int(append(shards, 0)[0])))}))
	done := make(chan error)
	go func() { done <- b.RunTopics(ctx); close(done) }()
	w.stop = func() {
		cancel()
		if err := <-done; err != nil {
			x.t.Errorf("RunTopics: %v", err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = w.w.Close(ctx) // it may be dead or closed
	}
	x.t.Cleanup(w.stop)
	synctest.Wait() // the first listing of topics closes partitions that are being opened
	w.Session = b.As(Caller{Token: "root", Forwarding: ForwardDeclined})
	return w
}

func (w *topicWriter) kill() {
	w.dead.Store(true)
	w.stop()
}

// command is a process without a writer.
func (x *topicSite) command() *Session {
	b := mustGet(New(x.node(nil), RoleCommand, Options{}))(x.t)
	b.Serve(nil, x.newest())
	return b.As(Caller{})
}

func (x *topicSite) enableMirror() {
	x.must(mustGet(mirrortable.Of(x.t.Context(), x.cat))(x.t).Enable(x.t.Context()))
}

// audit compacts, expires, deletes and forgets what it can within a few read graces.
func (x *topicSite) audit() {
	x.t.Helper()
	for range 6 {
		a := mustGet(x.node(nil).NewAuditor(node.AuditorConfig{
			Duties: auditor.Config{GCMaxAge: 2 * time.Minute, Sweep: true}, Once: true,
			Settle: settle.Config{SettleAge: -1, SettleBytes: -1, SpoolDir: x.t.TempDir()},
		}))(x.t)
		mustGet(a.Once(x.t.Context(), auditor.OnceOptions{}))(x.t)
		time.Sleep(time.Minute + time.Second)
	}
}

func (x *topicSite) reshard(shards uint32) {
	x.t.Helper()
	x.reshardWithin(shards, time.Second)
}

func (x *topicSite) reshardWithin(shards uint32, drain time.Duration) {
	x.t.Helper()
	x.must((&node.Reshard{Node: x.node(nil), Drain: drain}).Run(x.t.Context(), node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = shards
		return top, nil
	}}))
}

func (x *topicSite) rebuild(canMirror bool) {
	x.t.Helper()
	x.cat = memory.New(memory.Options{})
	mustGet(rebuild.Run(x.t.Context(), rebuild.Options{
		Classes: x.classes, Now: time.Now, NewID: uuid.New, CanMirror: canMirror,
		Create: func(context.Context) (catalog.Catalog, error) { return x.cat, nil },
	}))(x.t)
}

// orders0 is the partition that most tests use.
var orders0 = Partition{"orders", 0}

const orders0Stream = "topics/orders/0"

func (w *topicWriter) create(name string, partitions int32) {
	w.x.t.Helper()
	mustGet(w.CreateTopic(w.x.t.Context(), NewTopic{Name: name, Partitions: partitions}))(w.x.t)
}

// write appends incompressible rows, after a row of another stream so that seqs differ from offsets.
func (w *topicWriter) write(stream string, ack localtier.Ack, n, size int) {
	w.x.t.Helper()
	if other := "other"; w.Owns(w.ChainOf(other)) {
		mustGet(w.w.Append(w.x.t.Context(), other, []segment.Row{{Payload: []byte("x")}}, localtier.AckLocal))(w.x.t)
	}
	rows, random := make([]segment.Row, n), rand.NewChaCha8([32]byte{byte(time.Now().UnixMilli()), byte(time.Now().Unix())})
	for i := range rows {
		rows[i] = segment.Row{Time: time.Now().UnixNano(), Payload: make([]byte, size)}
		_, _ = random.Read(rows[i].Payload)
	}
	mustGet(w.w.Append(w.x.t.Context(), stream, rows, ack))(w.x.t)
}

// fetchedRecords is a result with copies of its records.
type fetchedRecords struct {
	Fetched
	Records []topic.Record
}

func fetchAll(ctx context.Context, s *Session, req FetchRequest) []fetchedRecords {
	out := make([]fetchedRecords, len(req.Partitions))
	req.Emit = func(i int, r topic.Record) {
		r, _ = topic.FromRow(r.Row().Clone())
		out[i].Records = append(out[i].Records, r)
	}
	for i, f := range s.Fetch(ctx, req) {
		out[i].Fetched = f
	}
	return out
}

func fetchOne(ctx context.Context, s *Session, p Partition, offset int64, maxBytes int, wait time.Duration) fetchedRecords {
	return fetchAll(ctx, s, FetchRequest{Partitions: []FetchPartition{{p, offset, maxBytes}}, MinBytes: 1, MaxBytes: 1 << 30, MaxWait: wait})[0]
}

func (w *topicWriter) fetch(offset int64) fetchedRecords {
	return fetchOne(w.x.t.Context(), w.Session, orders0, offset, 1<<20, 0)
}

// wantRange checks the offsets of orders0 in every way that a client can see them.
func (w *topicWriter) wantRange(start, end int64) {
	t := w.x.t
	t.Helper()
	if start > 0 {
		w.x.want(w.fetch(start-1).Err, ErrOffsetRange)
	}
	w.x.want(w.fetch(end+1).Err, ErrOffsetRange)
	for offset := end; offset >= start; offset-- { // backwards, so that each needs a seek
		got := w.fetch(offset)
		if got.Err != nil || got.End != end || int64(len(got.Records)) != end-offset || offset < end && got.Records[0].Offset != offset {
			t.Fatalf("from %d of [%d, %d): %d records, end %d, %v", offset, start, end, len(got.Records), got.End, got.Err)
		}
	}
	for timestamp, want := range map[int64]int64{Earliest: start, Latest: end} {
		if got, _, err := w.ListOffset(t.Context(), orders0, timestamp); got != want || err != nil {
			t.Fatalf("offset at %d: %d, %v; want %d", timestamp, got, err, want)
		}
	}
	if got := mustGet(w.x.command().Partitions(t.Context(), "orders"))(t)[0]; got.Start != start || got.End != end {
		t.Fatalf("a command sees %+v, want [%d, %d)", got, start, end)
	}
}
