package transactions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// world is a deployment with one shard by default, and the topic "t" of 100 partitions.
type world struct {
	*sitetest.Site
	db     *memory.Catalog
	faults *faultyCatalog
	ahead  atomic.Int64 // how far the catalog's clock is ahead
}

type interception struct {
	prefix string
	run    func(apply func() error) error
}

type faultyCatalog struct {
	catalog.NoServer
	catalog.Catalog
	next       atomic.Pointer[interception]
	promotions atomic.Int64

	lanesStalled atomic.Bool // they can only be read
}

func (c *faultyCatalog) Server() catalog.Server { return c }

func (c *faultyCatalog) Timeline(context.Context) (string, error) {
	return fmt.Sprint("system/", c.promotions.Load()), nil
}

// promote replaces the database with a standby.
func (w *world) promote(standby *memory.Snapshot) {
	w.faults.promotions.Add(1)
	w.db.Restore(standby)
}

func (c *faultyCatalog) UpdateState(ctx context.Context, changes ...catalog.StateChange) (out []catalog.StateRecord, err error) {
	if c.lanesStalled.Load() && strings.HasPrefix(changes[0].Key, txn.HeadKeys) {
		return nil, catalog.ErrAmbiguous
	}
	apply := func() (err error) {
		out, err = c.Catalog.UpdateState(context.WithoutCancel(ctx), changes...)
		return err
	}
	if i := c.next.Load(); i != nil && strings.HasPrefix(changes[0].Key, i.prefix) && c.next.CompareAndSwap(i, nil) {
		err = i.run(apply)
	} else {
		err = apply()
	}
	return out, err
}

// intercept replaces the next write whose first key has a prefix.
func (w *world) intercept(prefix string, run func(apply func() error) error) {
	w.faults.next.Store(&interception{prefix, run})
}

// before runs f just before such a write.
func (w *world) before(prefix string, f func()) {
	w.intercept(prefix, func(apply func() error) error {
		f()
		return apply()
	})
}

func inWorld(t *testing.T, test func(*world, *writer)) { inWorldWith(t, true, test) }

func inWorldWith(t *testing.T, mirror bool, test func(*world, *writer)) {
	inShards(t, 1, mirror, test)
}

// inShards gives all shards to the first writer.
func inShards(t *testing.T, shards uint32, mirror bool, test func(*world, *writer)) {
	sitetest.Run(t, shards, func(t *testing.T, x *sitetest.Site) {
		w := &world{Site: x}
		w.db = memory.New(memory.Options{Clock: func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }})
		w.db.Restore(x.Cat.(*memory.Catalog).Snapshot())
		w.faults = &faultyCatalog{Catalog: w.db}
		x.Cat = w.faults
		if mirror {
			x.EnableMirror()
		}
		c := w.start()
		c.createTopic("t", 100)
		if test(w, c); w.faults.next.Load() != nil {
			t.Error("the fault was not hit")
		}
	})
}

// testTokens limits any token to the topic of its name, and to names that start with "a".
type testTokens struct{ sitetest.TeamToken }

func (testTokens) Authorize(token, _ string) (r access.Rights, _ error) {
	if token != "" {
		r.Limits = access.Limits{Streams: access.Prefixes{"topics/" + token + "/"}, Cursors: access.Prefixes{"a"}}
	}
	return r, nil
}

// writer is one connection to a process. Its coordinator does no background work.
type writer struct {
	*Session
	w       *world
	process *sitetest.Writer
}

func (w *world) start(shards ...segment.Shard) *writer {
	c := &writer{w: w}
	c.process = w.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b := sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{Tokens: testTokens{}}))(w.T)
		b.Serve(log, top)
		t := topics.New(b)
		w.Must(t.Enable(w.T.Context(), topics.Options{Advertise: "broker.invalid:9092"}))
		g := groups.New(b, t)
		c.Session = &Session{Coordinator: New(b, t, g)}
		return []sitetest.Task{t.Run, g.Run}
	}, shards...)
	return c.connect("")
}

func (c *writer) connect(token string) *writer {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	return &writer{c.For(c.broker.As(broker.Caller{Token: token}), c.Connect()), c.w, c.process}
}

func (c *writer) createTopic(name string, partitions int32) {
	sitetest.Must(c.topics.For(c.caller).CreateTopic(c.w.T.Context(), topics.NewTopic{Name: name, Partitions: partitions}))(c.w.T)
}

func newProducer(id string) txn.Identity { return txn.Identity{ID: id, ProducerID: -1, Epoch: -1} }

func (c *writer) tryInit(from txn.Identity) (txn.Identity, error) {
	return c.InitProducer(c.w.Counted(), from, time.Minute)
}

func (c *writer) init(id string) txn.Identity {
	c.w.T.Helper()
	return sitetest.Must(c.tryInit(newProducer(id)))(c.w.T)
}

func joined(results []error, err error) error { return errors.Join(append(results, err)...) }

func (c *writer) addFirst(p txn.Identity, name string, n int32) error {
	var partitions []topics.Partition
	for i := range n {
		partitions = append(partitions, topics.Partition{Topic: name, Index: i})
	}
	return joined(c.AddPartitions(c.w.Counted(), p, partitions))
}

func (c *writer) describe(id string) txn.Producer {
	c.w.T.Helper()
	return sitetest.Must(c.Describe(c.w.T.Context(), id))(c.w.T)
}

func (c *writer) begin(p txn.Identity) txn.Number {
	c.w.T.Helper()
	c.w.Must(c.addFirst(p, "t", 1))
	return c.describe(p.ID).Number
}

func (c *writer) commit(p txn.Identity) error { return c.End(c.w.Counted(), p, true) }
func (c *writer) abort(p txn.Identity) error  { return c.End(c.w.Counted(), p, false) }

func offsetAt(partition int32, offset int64) groups.Commit {
	return groups.Commit{Generation: -1, Offsets: []groups.PartitionOffset{{
		Partition: topics.Partition{Topic: "t", Index: partition}, CommittedOffset: topic.CommittedOffset{Offset: offset},
	}}}
}

// send adds offsets of the group "g" to a transaction.
func (c *writer) send(p txn.Identity, offsets groups.Commit) error {
	if err := c.AddOffsets(c.w.Counted(), p, "g"); err != nil {
		return err
	}
	return joined(c.CommitOffsets(c.w.Counted(), p, "g", offsets))
}

func (c *writer) group() *groups.Session { return c.groups.For(c.caller) }

func (c *writer) commitPlain(partition int32, offset int64) {
	c.w.T.Helper()
	c.w.Must(joined(c.group().CommitOffsets(c.w.T.Context(), "g", offsetAt(partition, offset))))
}

// wantOffsets compares the group's offsets, in the order of their partitions, and how many are unstable.
func (c *writer) wantOffsets(want string, unstable int) {
	t := c.w.T
	t.Helper()
	var got []int64
	for _, o := range sitetest.Must(c.group().AllOffsets(t.Context(), "g"))(t) {
		got = append(got, o.Offset)
	}
	equal(c.w, fmt.Sprint(got), want)
	equal(c.w, len(sitetest.Must(c.group().Unstable(t.Context(), "g"))(t)), unstable)
}

func (w *world) wantOutcome(n txn.Number, want txn.Outcome) {
	w.T.Helper()
	equal(w, sitetest.Must(txn.NewOutcomes(w.db).Of(w.T.Context(), n))(w.T), want)
}

// wantMerelyFenced requires the error that Flink logs and skips.
func (w *world) wantMerelyFenced(err error) {
	w.T.Helper()
	w.Want(err, txn.ErrFenced)
	equal(w, errors.Is(err, txn.ErrLost), false)
}

func (w *world) records(prefix string) int {
	return len(sitetest.Must(catalog.AllState(w.T.Context(), w.db, prefix))(w.T))
}

// edit changes the records of an ID and its lane, as another process would.
func (c *writer) edit(id string, f func(*txn.Head, *txn.Producer)) {
	c.w.Must(txn.Change(c.w.T.Context(), c.w.faults, txn.LaneOf(id), func(_ context.Context, u *txn.Update) error {
		p := c.describe(id)
		f(&u.Head, &p)
		u.Put(&p)
		return nil
	}))
}

// neighbours returns other IDs in the lane of "a".
func neighbours(n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if id := fmt.Sprint("n", i); txn.LaneOf(id) == txn.LaneOf("a") {
			ids = append(ids, id)
		}
	}
	return ids
}

func equal[T comparable](w *world, got, want T) {
	w.T.Helper()
	if got != want {
		w.T.Fatalf("got %v, want %v", got, want)
	}
}
