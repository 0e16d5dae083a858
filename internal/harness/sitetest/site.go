package sitetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

// Site is a deployment in memory, in virtual time.
type Site struct {
	T       *testing.T
	Cat     catalog.Catalog
	Bucket  *memstore.Driver
	Classes objstore.Classes
	Reads   *objstore.Store // the same bucket; only brokers read through it
	started int
	// NextDir, if set, is the Dir of a stopped writer, on which the next one starts.
	NextDir string
	// SegmentAge, if set, applies to the writers that start later.
	SegmentAge time.Duration
	// Queries counts the catalog calls that are made with a context from Counted, except that
	// ErasureChecks counts the checks for erasures, which a process shares among all reads of a second.
	Queries, ErasureChecks atomic.Int64
	// Gets counts the reads of the bucket with such a context.
	Gets atomic.Int64
	// Puts counts all writes to the bucket.
	Puts atomic.Int64
	// GetDelay slows each GET, and QueryDelay each counted query, by a time.Duration.
	GetDelay, QueryDelay atomic.Int64
	// PutsFail makes the bucket refuse writes.
	PutsFail atomic.Bool
	// Skew is the time.Duration by which the first catalog's clock is ahead.
	Skew atomic.Int64
}

// slowGets is the bucket with Site.GetDelay.
type slowGets struct {
	*memstore.Driver
	delay, count, puts *atomic.Int64
}

func (d slowGets) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if ctx.Value(countedKey{}) != nil {
		d.count.Add(1)
	}
	if err := wakeup.Sleep(ctx, time.Duration(d.delay.Load())); err != nil {
		return nil, objstore.Info{}, err
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func (d slowGets) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	d.puts.Add(1)
	return d.Driver.Put(ctx, key, body, size, o)
}

type countedKey struct{}

func (x *Site) Counted() context.Context {
	return context.WithValue(x.T.Context(), countedKey{}, true)
}

// Run must not be parallel; see segment.KeepCoders.
func Run(t *testing.T, shards uint32, test func(*testing.T, *Site)) {
	segment.KeepCoders(16)
	synctest.Test(t, func(t *testing.T) {
		x := &Site{T: t, Bucket: memstore.New(memstore.Options{})}
		x.Cat = memory.New(memory.Options{Clock: func() time.Time { return time.Now().Add(time.Duration(x.Skew.Load())) }})
		x.Reads = Must(objstore.New(slowGets{x.Bucket, &x.GetDelay, &x.Gets, &x.Puts}, objstore.Config{}))(t)
		x.Classes = objstore.Classes{string(segment.ClassStandard): {Must(objstore.New(failingPuts{slowGets{x.Bucket, &x.GetDelay, &x.Gets, &x.Puts}, &x.PutsFail}, objstore.Config{}))(t)}}
		Must(check.Ensure(t.Context(), x.Cat, x.Classes))(t)
		Must(x.Cat.SeedReadGrace(t.Context(), time.Minute))(t)
		Must(x.Cat.SeedOrphanGrace(t.Context(), time.Hour))(t)
		Must(x.Node(nil).Bootstrap(t.Context(), shards))(t)
		test(t, x)
	})
}

func Must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func (x *Site) Must(err error) {
	x.T.Helper()
	if err != nil {
		x.T.Fatal(err)
	}
}

func (x *Site) Want(err, kind error) {
	x.T.Helper()
	if !errors.Is(err, kind) {
		x.T.Fatalf("got the error %v, want %v", err, kind)
	}
}

// Node loses its catalog once dead is set.
func (x *Site) Node(dead *atomic.Bool) *node.Node {
	cat := verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if ctx.Value(countedKey{}) != nil {
			if IsErasureCheck(v) {
				x.ErasureChecks.Add(1)
			} else {
				x.Queries.Add(1)
			}
			if err := wakeup.Sleep(ctx, time.Duration(x.QueryDelay.Load())); err != nil {
				return err
			}
		}
		if dead != nil && dead.Load() {
			return catalog.ErrUnavailable
		}
		return do(ctx)
	})
	return &node.Node{
		Catalog: journal.New(cat, x.Classes).Catalog(), Direct: x.Cat, Dir: x.T.TempDir(),
		Classes: x.Classes, Reads: objstore.Classes{string(segment.ClassStandard): {x.Reads}},
	}
}

func (x *Site) Newest() catalog.Topology {
	return node.Newest(Must(x.Cat.Topologies(x.T.Context()))(x.T))
}

// Writer is a writer with an empty disk.
type Writer struct {
	x      *Site
	shards uint32
	Dir    string
	Log    *localtier.Writer
	dead   atomic.Bool
	Stop   func()
	// NoCatalog cuts the writer off from the catalog.
	NoCatalog atomic.Bool
}

// Task is background work that ends before its writer closes.
type Task func(context.Context)

// Start takes some shards, or all. serve builds the services under test.
func (x *Site) Start(serve func(*node.Node, *localtier.Writer, catalog.Topology) []Task, shards ...segment.Shard) *Writer {
	x.T.Helper()
	x.started++
	w, top := &Writer{x: x}, x.Newest()
	w.shards = top.Shards
	n := x.Node(&w.NoCatalog)
	n.Dir = cmp.Or(x.NextDir, n.Dir)
	w.Dir, x.NextDir = n.Dir, ""
	o := n.WriterOptions(top)
	o.Shards, o.Steal, o.Address, o.Config.MinFreeDisk = shards, true, fmt.Sprintf("http://writer-%d.invalid", x.started), 1
	o.Config.WAL.SegmentAge = cmp.Or(x.SegmentAge, o.Config.WAL.SegmentAge)
	o.Cut = func(localtier.Step) error {
		if w.dead.Load() {
			return catalog.ErrUnavailable
		}
		return nil
	}
	w.Log = Must(localtier.Open(x.T.Context(), o))(x.T)
	ctx, cancel := context.WithCancel(x.T.Context())
	var running sync.WaitGroup
	for _, run := range serve(n, w.Log, top) {
		running.Go(func() { run(ctx) })
	}
	w.Stop = func() {
		cancel()
		running.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = w.Log.Close(ctx) // it may be dead or closed
	}
	x.T.Cleanup(w.Stop)
	synctest.Wait() // the first listing of topics closes partitions that are being opened
	return w
}

func (w *Writer) Kill() {
	w.dead.Store(true)
	w.NoCatalog.Store(true)
	w.Stop()
}

func (x *Site) EnableMirror() {
	x.Must(x.Cat.Mirror().Enable(x.T.Context()))
}

// Audit compacts, expires, deletes and forgets what it can within a few read graces.
func (x *Site) Audit() {
	x.T.Helper()
	for range 6 {
		a := Must(x.Node(nil).NewAuditor(node.AuditorConfig{
			Duties: auditor.Config{GCMaxAge: 2 * time.Minute, Sweep: true}, Once: true,
			Settle: settle.Config{SettleAge: -1, SettleBytes: -1, SpoolDir: x.T.TempDir()},
		}))(x.T)
		Must(a.Once(x.T.Context(), auditor.OnceOptions{}))(x.T)
		time.Sleep(time.Minute + time.Second)
	}
}

func (x *Site) Reshard(shards uint32) {
	x.T.Helper()
	x.ReshardWithin(shards, time.Second)
}

func (x *Site) ReshardWithin(shards uint32, drain time.Duration) {
	x.T.Helper()
	x.Must((&node.Reshard{Node: x.Node(nil), Drain: drain}).Run(x.T.Context(), node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = shards
		return top, nil
	}}))
}

func (x *Site) Rebuild(canMirror bool) {
	x.T.Helper()
	x.Cat = memory.New(memory.Options{})
	Must(rebuild.Run(x.T.Context(), rebuild.Options{
		Classes: x.Classes, Now: time.Now, NewID: uuid.New, CanMirror: canMirror,
		Create: func(context.Context) (catalog.Catalog, error) { return x.Cat, nil },
	}))(x.T)
}

// Write appends incompressible rows, after a row of another stream so that seqs differ from offsets.
func (w *Writer) Write(stream string, ack localtier.Ack, n, size int) {
	w.x.T.Helper()
	if other := "other"; w.Log.Term(segment.ShardOf(other, w.shards)) != 0 {
		Must(w.Log.Append(w.x.T.Context(), other, []segment.Row{{Payload: []byte("x")}}, localtier.AckLocal))(w.x.T)
	}
	rows, random := make([]segment.Row, n), rand.NewChaCha8([32]byte{byte(time.Now().UnixMilli()), byte(time.Now().Unix())})
	for i := range rows {
		rows[i] = segment.Row{Time: time.Now().UnixNano(), Payload: make([]byte, size)}
		_, _ = random.Read(rows[i].Payload)
	}
	Must(w.Log.Append(w.x.T.Context(), stream, rows, ack))(w.x.T)
}

// TeamToken is limited to the streams of one team. As a string, it lists its scopes.
type TeamToken string

func (scopes TeamToken) Authorize(_, scope string) (access.Rights, error) {
	if !strings.Contains(string(scopes), scope) {
		return access.Rights{}, access.ErrForbidden
	}
	return access.Rights{Name: "team", Limits: access.Limits{Streams: access.Prefixes{"team/"}}}, nil
}

func (TeamToken) NoteRefusal(_, _, _ string) {}

func ErrOf[T any](_ T, err error) error { return err }

// OwnMethods returns the exported methods of S that it does not get from its embedded type E.
func OwnMethods[S, E any]() (names []string) {
	for method := range reflect.TypeFor[S]().Methods() {
		if _, promoted := reflect.TypeFor[E]().MethodByName(method.Name); !promoted {
			names = append(names, method.Name)
		}
	}
	return names
}

type failingPuts struct {
	objstore.Driver
	fail *atomic.Bool
}

func (d failingPuts) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if d.fail.Load() {
		return objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Put(ctx, key, body, size, opts)
}
