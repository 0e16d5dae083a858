package groups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// groupWorld is a deployment with one shard, and the topics "t" and "u" of 300 partitions each.
type groupWorld struct {
	*tiertest.Tier
	t      *testing.T
	ctx    context.Context
	bucket *stallingBucket
}

func inGroupWorld(t *testing.T, test func(w *groupWorld, c *testCoordinator)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &groupWorld{t: t, ctx: t.Context(), bucket: &stallingBucket{}}
		w.Tier = tiertest.New(t, func(d objstore.Driver) objstore.Driver { w.bucket.Driver = d; return w.bucket })
		w.Clock.Advance(100 * 365 * 24 * time.Hour) // the earlier clock decides, which is the bubble's
		w.put(topic.PrefixKey, "topics/")
		w.createTopic("t", "first")
		w.createTopic("u", "first u")
		test(w, w.start())
	})
}

func (w *groupWorld) want(err, kind error) {
	w.t.Helper()
	if !errors.Is(err, kind) {
		w.t.Fatalf("got %v, want %v", err, kind)
	}
}

func (w *groupWorld) put(key, value string) {
	w.want(sitetest.ErrOf(w.Catalog.UpdateState(w.ctx, catalog.StateChange{Key: key, Value: []byte(value), Expect: catalog.AnyVersion})), nil)
}

func (w *groupWorld) createTopic(name, id string) {
	w.put(topic.TopicKeys+name, fmt.Sprintf(`{"id":%q,"partitions":300}`, id))
}

func (w *groupWorld) records(prefix string) []catalog.StateRecord {
	all, err := catalog.AllState(w.ctx, w.Catalog, prefix)
	w.want(err, nil)
	return all
}

// takeOver starts the shard's next owner. The previous one does not notice.
func (w *groupWorld) takeOver() *testCoordinator {
	w.Clock.Advance(2000 * time.Hour)
	row, err := w.Catalog.AcquireChain(w.ctx, catalog.Acquire{Chain: w.Chain, Expect: w.Term, Owner: [16]byte{byte(w.Term)}, Address: "next", Lease: time.Hour})
	w.want(err, nil)
	w.Term = row.Term
	return w.start()
}

// testCoordinator is a broker, its writer and its connection to the catalog.
type testCoordinator struct {
	*Session
	w      *groupWorld
	writer *termWriter
	calls  *countedCatalog
}

type termWriter struct {
	broker.Writer
	term      atomic.Uint32
	leaseLost atomic.Bool
}

func (*termWriter) Topics() topic.Log { return nil }

func (w *termWriter) Term(segment.Shard) segment.Term { return segment.Term(w.term.Load()) }

func (w *termWriter) LocalShard(context.Context, segment.Shard) (first, next segment.Seq, _ error) {
	if w.leaseLost.Load() {
		return 0, 0, localtier.ErrLeaseLost
	}
	return 1, 1, nil
}

type countedCatalog struct {
	catalog.Catalog
	reads, writes atomic.Int64
	down          atomic.Bool                                    // fails reads of the state table
	update        atomic.Pointer[func(apply func() error) error] // replaces the next write
}

func (c *countedCatalog) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	c.reads.Add(1)
	return c.Catalog.Chain(ctx, chain)
}

func (c *countedCatalog) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	if c.reads.Add(1); c.down.Load() {
		return catalog.StateRecord{}, catalog.ErrUnavailable
	}
	return c.Catalog.GetState(ctx, key)
}

func (c *countedCatalog) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if c.reads.Add(1); c.down.Load() {
		return catalog.StatePage{}, catalog.ErrUnavailable
	}
	return c.Catalog.ListState(ctx, prefix, after, limit)
}

func (c *countedCatalog) UpdateState(ctx context.Context, changes ...catalog.StateChange) (out []catalog.StateRecord, err error) {
	c.writes.Add(1)
	apply := func() (err error) {
		out, err = c.Catalog.UpdateState(context.WithoutCancel(ctx), changes...)
		return err
	}
	if update := c.update.Swap(nil); update != nil {
		err = (*update)(apply)
	} else {
		err = apply()
	}
	return out, err
}

// groupTokens has the token "team", which is limited to the topic "t" and to groups that start with "g",
// and the token "only u", which is limited to that topic.
type groupTokens struct{ sitetest.TeamToken }

func (groupTokens) Authorize(token, _ string) (r access.Rights, _ error) {
	switch token {
	case "team":
		r.Limits = access.Limits{Streams: access.Prefixes{"topics/t/"}, Cursors: access.Prefixes{"g"}}
	case "only u":
		r.Streams = access.Prefixes{"topics/u/"}
	}
	return r, nil
}

func (w *groupWorld) start() *testCoordinator {
	c := &testCoordinator{w: w, writer: &termWriter{}, calls: &countedCatalog{Catalog: journal.New(w.Catalog, w.Classes).Catalog()}}
	c.writer.term.Store(uint32(w.Term))
	b := broker.Parts{Catalog: c.calls, Streams: streamops.New(c.calls, w.Classes, nil)}.New(broker.RoleWriter, broker.Options{Tokens: groupTokens{}})
	b.Serve(c.writer, catalog.Topology{Epoch: w.Chain.Epoch, Shards: 1})
	b.PrefixCache().Set(topic.DefaultPrefix)
	c.Session = coordinatorOf(b).as(broker.Caller{})
	go c.Run(w.ctx)
	return c
}

func joinRequest() membership.Join {
	return membership.Join{ProtocolType: membership.ConsumerType, Member: membership.Member{
		SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute,
		Protocols: []membership.Protocol{{Name: "range", Metadata: []byte("\x00\x00\x00\x00\x00\x01\x00\x01t")}},
	}}
}

// join makes a new member the only one of the group "g", and returns its empty commit.
func (c *testCoordinator) join(assignment []byte) Commit {
	c.w.t.Helper()
	joined, err := c.JoinGroup(c.w.ctx, "g", joinRequest())
	c.w.want(err, nil)
	id := membership.Identity{MemberID: joined.MemberID}
	synced, err := c.SyncGroup(c.w.ctx, "g", membership.Sync{Identity: id, Generation: joined.Generation, Assignments: map[string][]byte{id.MemberID: assignment}})
	if c.w.want(err, nil); !slices.Equal(synced.Assignment, assignment) {
		c.w.t.Fatalf("assigned %q", synced.Assignment)
	}
	return Commit{Identity: id, Generation: joined.Generation}
}

var outsider = Commit{Generation: -1}

func (c *testCoordinator) beat(as Commit) error {
	return c.Heartbeat(c.w.ctx, "g", as.Identity, as.Generation)
}

func (c *testCoordinator) commit(as Commit, name string, offset int64) error {
	as.Offsets = []PartitionOffset{{topics.Partition{Topic: name}, CommittedOffset{Offset: offset}}}
	results, err := c.CommitOffsets(c.w.ctx, "g", as)
	return errors.Join(append(results, err)...)
}

func (c *testCoordinator) wantOffset(name string, want int64) {
	c.w.t.Helper()
	got, results, err := c.FetchOffsets(c.w.ctx, "g", []topics.Partition{{Topic: name}})
	if c.w.want(errors.Join(append(results, err)...), nil); got[0].Offset != want {
		c.w.t.Fatalf("the offset in %s is %d, want %d", name, got[0].Offset, want)
	}
}

func TestGroupCosts(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member := c.join(nil)
		before := len(w.Keys(segment.KeyJournal))
		w.want(c.commit(member, "t", 1), nil)
		journaled := len(w.Keys(segment.KeyJournal))
		if journaled != before+1 {
			t.Errorf("a partition's first commit wrote %d journal records", journaled-before)
		}
		reads, writes := c.calls.reads.Load(), c.calls.writes.Load()
		for range 100 {
			time.Sleep(3 * time.Second)
			w.want(c.beat(member), nil)
		}
		if n := c.calls.reads.Load() - reads; n != 0 {
			t.Errorf("heartbeats made %d queries", n)
		}
		for i := range int64(100) {
			w.want(c.commit(member, "t", 2+i/10), nil)
		}
		if n, records := c.calls.writes.Load()-writes, len(w.Keys(segment.KeyJournal))-journaled; n != 10 || records != 0 {
			t.Errorf("10 distinct commits made %d writes and %d journal records", n, records)
		}
		w.want(sitetest.ErrOf(c.LeaveGroup(w.ctx, "g", []membership.Identity{member.Identity})), nil)
		w.want(c.commit(outsider, "t", 0), nil)
		w.want(c.DeleteGroup(w.ctx, "g"), nil)
		if n := len(w.Keys(segment.KeyJournal)) - journaled; n != 2 {
			t.Errorf("a reset and a deletion wrote %d journal records", n)
		}
	})
}

func TestGroupMovesWithoutARebalance(t *testing.T) {
	for name, move := range map[string]func(*groupWorld) *testCoordinator{
		"takeover": (*groupWorld).takeOver,
		"reshard":  func(w *groupWorld) *testCoordinator { w.NextEpoch(); return w.start() },
	} {
		for _, late := range []int64{5, 6} { // the old coordinator gets the same offset, or another
			t.Run(fmt.Sprint(name, late), func(t *testing.T) {
				inGroupWorld(t, func(w *groupWorld, old *testCoordinator) {
					member := old.join([]byte("a"))
					w.want(old.commit(member, "t", 5), nil)
					next := move(w)
					w.want(next.beat(member), nil)
					for range 2 { // it must not claim the group back either
						w.want(old.commit(member, "t", late), ErrNotCoordinator)
					}
					next.wantOffset("t", 5)
					w.want(next.commit(member, "t", 7), nil)
					if s, err := next.DescribeGroup(w.ctx, "g"); err != nil || s.State != membership.Stable || string(s.Members[0].Assignment) != "a" {
						t.Errorf("%+v, %v", s, err)
					}
				})
			})
		}
	}
}

func TestHandoverEndsWaitingJoins(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member := c.join(nil)
		time.AfterFunc(time.Second, func() { c.writer.term.Store(0) })
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "g", joinRequest())), ErrNotCoordinator)
		w.want(c.beat(member), ErrNotCoordinator)
		if n := c.bytes.Load(); n != 0 || len(c.all()) != 0 {
			t.Errorf("%d bytes are still counted", n)
		}
	})
}

func TestCommitWithAnUnknownOutcomeCannotApplyLater(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member := c.join(nil)
		w.want(c.commit(member, "t", 1), nil)
		var delayed func() error
		c.calls.update.Store(new(func(apply func() error) error {
			w.want(c.beat(member), nil) // it does not wait for the write
			delayed = apply
			return catalog.ErrAmbiguous
		}))
		w.want(c.commit(member, "t", 2), catalog.ErrAmbiguous)
		w.want(c.commit(member, "t", 3), nil)
		w.want(delayed(), catalog.ErrConflict)
		c.wantOffset("t", 3)
	})
}

func TestGroupWithoutStoredMembersKeepsItsOffsets(t *testing.T) {
	for name, size := range map[string]int{"rebuilt": 1, "too large": catalog.MaxStateValue} {
		t.Run(name, func(t *testing.T) {
			inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
				incompressible := make([]byte, size)
				_, _ = rand.Read(incompressible) // it never fails
				member := c.join(incompressible)
				w.want(c.commit(member, "t", 5), nil)
				for _, r := range w.records(statetable.Members) {
					if size > 1 || statetable.IsJournaled(r.Key) {
						t.Fatalf("%s is stored", r.Key)
					}
					w.want(sitetest.ErrOf(w.Catalog.UpdateState(w.ctx, deleteRecord(r.Key))), nil)
				}
				next := w.takeOver()
				w.want(next.commit(member, "t", 6), membership.ErrUnknownMember)
				if again := next.join(nil); again.Generation <= member.Generation {
					t.Errorf("generation %d was reused", again.Generation)
				}
				next.wantOffset("t", 5)
			})
		})
	}
}

func TestGroupOutlastsACatalogOutage(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		member := c.join(nil)
		w.want(c.commit(member, "t", 1), nil)
		c.calls.down.Store(true)
		w.want(c.commit(member, "t", 2), catalog.ErrUnavailable)
		w.want(sitetest.ErrOf(c.AllOffsets(w.ctx, "g")), catalog.ErrUnavailable)
		w.want(c.beat(member), nil)
		c.writer.leaseLost.Store(true)
		for range 20 { // longer than the session timeout
			w.want(c.beat(member), ErrNotCoordinator)
			time.Sleep(3 * time.Second)
		}
		c.calls.down.Store(false)
		c.writer.leaseLost.Store(false)
		w.want(c.beat(member), nil)
		c.wantOffset("t", 1)
		w.want(c.commit(member, "t", 2), nil)
	})
}

func coordinatorOf(b *broker.Broker) *Coordinator { return New(b, topics.New(b)) }

func (c *Coordinator) as(caller broker.Caller) *Session { return c.For(c.broker.As(caller)) }

// realWriter coordinates the groups of every shard.
type realWriter struct {
	*testCoordinator
	*sitetest.Writer
}

func startWriter(x *sitetest.Site) realWriter {
	c := &testCoordinator{w: &groupWorld{t: x.T, ctx: x.T.Context()}}
	return realWriter{c, x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b := sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{}))(x.T)
		b.Serve(log, top)
		c.Session = coordinatorOf(b).as(broker.Caller{})
		x.Must(c.topics.Enable(c.w.ctx, topics.Options{Advertise: "broker.invalid:9092"}))
		return []sitetest.Task{c.topics.Run, c.Run}
	})}
}

func (c *testCoordinator) create(name string) {
	sitetest.Must(c.topics.For(c.caller).CreateTopic(c.w.ctx, topics.NewTopic{Name: name, Partitions: 1}))(c.w.t)
}

func TestLagOmitsTheGapOfALoss(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		w.Write("topics/t/0", localtier.AckShared, 5, 10)
		w.Stop()
		next := sitetest.Must(x.Cat.Chain(t.Context(), segment.Chain{Epoch: 1}))(t).NextSeq
		x.Must(topic.RecordLoss(t.Context(), x.Cat, topic.OffsetGap{At: segment.Pos{Epoch: 1, Seq: next}}))
		w = startWriter(x)
		wantLag := func(from, want int64) {
			t.Helper()
			x.Must(w.commit(outsider, "t", from))
			if page, _, err := w.GroupLags(t.Context(), LagQuery{}); err != nil || *page[0].Partitions[0].Lag != want {
				t.Errorf("the lag from offset %d is not %d: %+v, %v", from, want, page, err)
			}
		}
		wantLag(5, 0)
		wantLag(7, 0)
		w.Write("topics/t/0", localtier.AckShared, 3, 10)
		wantLag(7, 3) // it had read two of the lost rows
		wantLag(2, 6)
		wantLag(5+topic.LossGap+1, 2)
		x.Audit() // the gap is now inside one ref
		wantLag(7, 3)
		wantLag(2, 6)
	})
}

// TestGroupOnRealWriters follows one group through a handover, a reshard and rebuilds.
func TestGroupOnRealWriters(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		old := w.testCoordinator
		member := old.join(nil)
		x.Must(old.commit(member, "t", 5))
		w.Stop()
		x.Want(old.beat(member), ErrNotCoordinator)
		w = startWriter(x)
		x.Must(w.commit(member, "t", 6))
		w.Stop()
		x.Reshard(3)
		w = startWriter(x)
		x.Must(w.commit(member, "t", 7))
		rebuild := func() *testCoordinator {
			w.Kill()
			x.Rebuild(false)
			w = startWriter(x)
			return w.testCoordinator
		}

		c := rebuild() // no auditor has run, so only the first commit is in the journal
		c.wantOffset("t", 5)
		x.Want(c.commit(member, "t", 8), membership.ErrUnknownMember)
		x.Must(c.commit(outsider, "t", 2))
		c = rebuild()
		c.wantOffset("t", 2)
		x.Must(c.commit(c.join(nil), "t", 9))
		x.Must(x.Node(nil).MaintainJournal(c.w.ctx))
		c = rebuild()
		c.wantOffset("t", 9)

		x.Must(w.topics.For(w.caller).DeleteTopic(c.w.ctx, "t"))
		if left := sitetest.Must(w.readOffsets(c.w.ctx, "g"))(x.T); len(left) > 0 {
			x.T.Errorf("offsets outlived their topic: %v", left)
		}
		w.create("t")
		rebuild().wantOffset("t", -1)
	})
}

func TestOffsetsEndWithTheirTopic(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		w.createTopic("tt", "first")
		w.want(errors.Join(c.commit(outsider, "t", 5), c.commit(outsider, "tt", 6), c.commit(outsider, "u", 7)), nil)
		id := sitetest.Must(c.topics.Definition(w.ctx, "t"))(t).ID
		w.want(c.dropOffsets(w.ctx, map[string]string{"t": id, "tt": "an earlier topic"}), nil)
		c.wantOffset("t", -1)
		c.wantOffset("tt", 6)
		w.createTopic("u", "second") // as if the commit had raced with the deletion
		c.wantOffset("u", -1)
		if all, err := c.AllOffsets(w.ctx, "g"); err != nil || len(all) != 1 {
			t.Errorf("%+v, %v", all, err)
		}
		w.want(c.commit(outsider, "u", 0), nil)
		c.wantOffset("u", 0)
		w.want(c.commit(outsider, "missing", 1), topics.ErrNoTopic)
		c.wantOffset("missing", -1)
	})
}

func TestGroupLimits(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		const partitions = maxCommitBytes / maxOffsetMetadata
		w.put(topic.TopicKeys+"t", fmt.Sprintf(`{"id":"wide","partitions":%d}`, partitions))
		big := outsider
		for i := range int32(partitions) {
			big.Offsets = append(big.Offsets, PartitionOffset{topics.Partition{Topic: "t", Index: i}, CommittedOffset{Metadata: make([]byte, maxOffsetMetadata)}})
		}
		w.want(sitetest.ErrOf(c.CommitOffsets(w.ctx, "g", big)), ErrCommitSize)
		c.wantOffset("t", -1)
		big.Offsets = big.Offsets[:2]
		big.Offsets[1].Metadata = make([]byte, maxOffsetMetadata+1)
		results, err := c.CommitOffsets(w.ctx, "g", big)
		w.want(errors.Join(err, results[0]), nil)
		w.want(results[1], ErrOffsetMetadata)
		for _, name := range []string{"", strings.Repeat("g", maxGroupName+1)} {
			w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, name, joinRequest())), ErrGroupName)
		}
		long := joinRequest()
		long.InstanceID = strings.Repeat("i", 1<<15) // no response could hold it
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "g", long)), membership.ErrName)
		c.bytes.Add(maxCoordinatorBytes)
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "g", joinRequest())), broker.ErrBusy)

		c.bytes.Add(-maxCoordinatorBytes)

		var heads []catalog.StateChange
		for i := range catalog.MaxPage {
			heads = append(heads, catalog.StateChange{Key: groupKey(groupHeadsPrefix, fmt.Sprint(i)), Value: []byte("{}")})
		}
		w.want(sitetest.ErrOf(w.Catalog.UpdateState(w.ctx, heads...)), nil)
		for range newGroupBurst + reserveBurst - 1 {
			w.want(c.admitGroup("another"), nil)
		}
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "another", joinRequest())), ErrTooManyGroups)
		time.Sleep(newGroupEvery)
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "another", joinRequest())), nil)
		w.want(c.commit(outsider, "t", 1), nil)
	})
}

func TestGroupDeletes(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		w.want(c.DeleteGroup(w.ctx, "g"), ErrNoGroup)
		member := c.join(nil)
		w.want(errors.Join(c.commit(member, "t", 1), c.commit(member, "u", 2)), nil)
		w.want(c.commit(outsider, "t", 0), membership.ErrUnknownMember)
		w.want(c.DeleteGroup(w.ctx, "g"), ErrGroupNotEmpty)
		results, err := c.DeleteOffsets(w.ctx, "g", []topics.Partition{{Topic: "t", Index: 0}, {Topic: "u", Index: 0}, {Topic: "u", Index: 300}})
		w.want(err, nil)
		for i, kind := range []error{ErrGroupSubscribed, nil, topics.ErrNoTopic} {
			w.want(results[i], kind)
		}
		c.wantOffset("t", 1)
		c.wantOffset("u", -1)
		time.Sleep(11 * time.Second) // the session ends
		w.want(c.DeleteGroup(w.ctx, "g"), nil)
		w.want(c.beat(member), membership.ErrUnknownMember)
		w.want(c.commit(member, "t", 2), membership.ErrGeneration)
		if left := slices.Concat(w.records(groupHeadsPrefix), w.records(topic.CommitKeys), w.records(groupMembersPrefix)); len(left) > 0 {
			t.Errorf("%s remains", left[0].Key)
		}
	})
}

func TestEmptyGroupsExpire(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		w.want(c.commit(c.join(nil), "t", 5), nil)
		w.want(sitetest.ErrOf(c.JoinGroup(w.ctx, "never committed", joinRequest())), nil)
		c.writer.term.Store(0)
		next := w.takeOver() // no member returns, so only the sweep loads the groups
		next.SetRetention(DefaultRetention)
		time.Sleep(3*groupSweepEvery + time.Minute)
		if listed, err := next.ListGroups(w.ctx, nil); err != nil || len(listed) != 1 || listed[0] != (ListedGroup{"g", membership.ConsumerType, membership.Empty, true, 0}) {
			t.Fatalf("%+v, %v", listed, err)
		}
		for _, step := range []struct {
			empty time.Duration
			want  int64
		}{{DefaultRetention, 5}, {DefaultRetention + commitRefresh, -1}} {
			w.put(groupKey(groupHeadsPrefix, "g"), fmt.Sprintf(`{"committed":true,"empty_since":%q}`, time.Now().Add(-step.empty).Format(time.RFC3339)))
			next.unload(next.findOrAdd("g", broker.Log{}))
			w.want(next.sweepGroups(w.ctx), nil)
			next.wantOffset("t", step.want)
		}
	})
}

func TestGroupLagsAreFilteredBeforePaging(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, c *testCoordinator) {
		for _, name := range []string{"a", "g", "g2", "z"} {
			commit := outsider
			commit.Offsets = []PartitionOffset{{topics.Partition{Topic: "t", Index: 1}, CommittedOffset{Offset: 2}}, {Partition: topics.Partition{Topic: "u", Index: 0}}}
			w.want(sitetest.ErrOf(c.CommitOffsets(w.ctx, name, commit)), nil)
		}
		w.want(sitetest.ErrOf(w.Catalog.UpdateState(w.ctx, topic.End{Next: 7}.Put("topics/t/1", 0))), nil)
		c.writer.term.Store(0) // any process can list them
		var got []string
		for q := (LagQuery{Limit: 1}); ; {
			page, next, err := c.as(broker.Caller{Token: "team"}).GroupLags(w.ctx, q)
			w.want(err, nil)
			p := page[0].Partitions[0]
			if got, q.After = append(got, fmt.Sprintln(page[0].Group, p.Stream, p.Offset, *p.End, *p.Lag)), next; next == "" {
				break
			}
		}
		if want := []string{"g topics/t/1 2 7 0\n", "g2 topics/t/1 2 7 0\n"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if page, _, err := c.GroupLags(w.ctx, LagQuery{Stream: "topics/u/0"}); err != nil || len(page) != 4 || page[0].Topic != "u" {
			t.Errorf("%+v, %v", page, err)
		}
	})
}

func TestLimitedTokenInGroups(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, root *testCoordinator) {
		w.want(errors.Join(root.commit(outsider, "t", 1), root.commit(outsider, "u", 2)), nil)
		w.want(sitetest.ErrOf(root.JoinGroup(w.ctx, "other", joinRequest())), nil)
		team := &testCoordinator{Session: root.as(broker.Caller{Token: "team"}), w: w}
		w.want(team.commit(outsider, "t", 3), nil)
		for _, name := range []string{"u", "missing"} {
			w.want(team.commit(outsider, name, 3), access.ErrLimited)
			got, results, err := team.FetchOffsets(w.ctx, "g", []topics.Partition{{Topic: name, Index: 0}})
			if err != nil || !errors.Is(results[0], access.ErrLimited) || got[0].Offset != -1 {
				t.Errorf("%+v, %v, %v", got, results, err)
			}
		}
		w.want(team.DeleteGroup(w.ctx, "g"), access.ErrLimited)
		all, err := team.AllOffsets(w.ctx, "g")
		listed, listErr := team.ListGroups(w.ctx, nil)
		if w.want(errors.Join(err, listErr), nil); len(all) != 1 || len(listed) != 1 {
			t.Errorf("%+v, %+v", all, listed)
		}
		root.wantOffset("u", 2)
	})
}

func TestTokenCannotReachConsumersOfOtherStreams(t *testing.T) {
	inGroupWorld(t, func(w *groupWorld, root *testCoordinator) {
		static := joinRequest()
		static.InstanceID = "i"
		joined, err := root.JoinGroup(w.ctx, "g", static)
		w.want(err, nil)
		member := Commit{Identity: membership.Identity{MemberID: joined.MemberID}, Generation: joined.Generation}
		w.want(sitetest.ErrOf(root.SyncGroup(w.ctx, "g", membership.Sync{Identity: member.Identity, Generation: member.Generation})), nil)
		w.want(root.commit(member, "t", 1), nil)

		own := joinRequest()
		own.Protocols[0].Metadata = []byte("\x00\x00\x00\x00\x00\x01\x00\x01u")
		refused := func(c *testCoordinator) {
			other := c.as(broker.Caller{Token: "only u"})
			w.want(sitetest.ErrOf(other.DescribeGroup(w.ctx, "g")), access.ErrLimited)
			w.want(sitetest.ErrOf(other.JoinGroup(w.ctx, "g", own)), access.ErrLimited)
			w.want(sitetest.ErrOf(other.JoinGroup(w.ctx, "g", static)), access.ErrLimited)
			w.want(sitetest.ErrOf(other.LeaveGroup(w.ctx, "g", []membership.Identity{{InstanceID: "i"}})), access.ErrLimited)
			w.want(c.beat(member), nil)
		}
		refused(root)
		next := w.takeOver()
		refused(next)
		w.want(sitetest.ErrOf(next.as(broker.Caller{Token: "team"}).DescribeGroup(w.ctx, "g")), nil)

		other := next.as(broker.Caller{Token: "only u"})
		go func() { _, _ = other.JoinGroup(w.ctx, "own", own) }()
		synctest.Wait()
		w.want(sitetest.ErrOf(other.JoinGroup(w.ctx, "own", own)), nil)
		if listed, err := other.ListGroups(w.ctx, nil); err != nil || len(listed) != 1 || listed[0].Name != "own" {
			t.Errorf("%+v, %v", listed, err)
		}
	})
}

// The broker has no parts, so an operation that looks anything up before its check panics.
func TestGroupOperationsCheckTheName(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for _, name := range sitetest.OwnMethods[*Session, *Coordinator]() {
		// See TestListingsNeedTheViewScope for the listings.
		if _, ok := groupOperations(ctx, "")[name]; !ok && name != "ListGroups" && name != "AllGroups" && name != "GroupLags" {
			t.Errorf("add Session.%s to groupOperations", name)
		}
	}
	for name, op := range groupOperations(ctx, "other") {
		if err := op.call(coordinatorOf(broker.Parts{}.New(broker.RoleWriter, broker.Options{Tokens: groupTokens{}})).as(broker.Caller{Token: "team"})); !errors.Is(err, access.ErrLimited) {
			t.Errorf("%s outside the token's groups: %v", name, err)
		}
		others := strings.Replace("append view read", op.scope, "", 1)
		if err := op.call(coordinatorOf(broker.Parts{}.New(broker.RoleWriter, broker.Options{Tokens: sitetest.TeamToken(others)})).as(broker.Caller{})); !errors.Is(err, access.ErrForbidden) {
			t.Errorf("%s without the scope %s: %v", name, op.scope, err)
		}
	}
}

type groupOperation struct {
	scope string
	call  func(*Session) error
}

func groupOperations(ctx context.Context, name string) map[string]groupOperation {
	return map[string]groupOperation{
		"AuthorizeCommit":     {access.Read, func(s *Session) error { return s.AuthorizeCommit(name) }},
		"Unstable":            {access.View, func(s *Session) error { return sitetest.ErrOf(s.Unstable(ctx, name)) }},
		"FindCoordinator":     {access.View, func(s *Session) error { return sitetest.ErrOf(s.FindCoordinator(ctx, name)) }},
		"DescribeGroup":       {access.View, func(s *Session) error { return sitetest.ErrOf(s.DescribeGroup(ctx, name)) }},
		"DescribeAssignments": {access.View, func(s *Session) error { return sitetest.ErrOf(s.DescribeAssignments(ctx, name)) }},
		"AllOffsets":          {access.View, func(s *Session) error { return sitetest.ErrOf(s.AllOffsets(ctx, name)) }},
		"DropGroup":           {access.Admin, func(s *Session) error { return s.DropGroup(ctx, name) }},
		"ResetOffsets":        {access.Admin, func(s *Session) error { return sitetest.ErrOf(s.ResetOffsets(ctx, name, Reset{})) }},
		"InspectGroup": {access.View, func(s *Session) error {
			_, _, err := s.InspectGroup(ctx, name)
			return err
		}},
		"FetchOffsets": {access.View, func(s *Session) error {
			_, _, err := s.FetchOffsets(ctx, name, nil)
			return err
		}},
		"FetchOffsetsOf": {access.View, func(s *Session) error {
			_, _, err := s.FetchOffsetsOf(ctx, name, nil, nil)
			return err
		}},
		"CheckMember":   {access.View, func(s *Session) error { return s.CheckMember(ctx, name, "m", 1) }},
		"Beat":          {access.Read, func(s *Session) error { return sitetest.ErrOf(s.Beat(ctx, name, membership.Beat{})) }},
		"JoinGroup":     {access.Read, func(s *Session) error { return sitetest.ErrOf(s.JoinGroup(ctx, name, membership.Join{})) }},
		"SyncGroup":     {access.Read, func(s *Session) error { return sitetest.ErrOf(s.SyncGroup(ctx, name, membership.Sync{})) }},
		"Heartbeat":     {access.Read, func(s *Session) error { return s.Heartbeat(ctx, name, membership.Identity{}, 1) }},
		"LeaveGroup":    {access.Read, func(s *Session) error { return sitetest.ErrOf(s.LeaveGroup(ctx, name, nil)) }},
		"CommitOffsets": {access.Read, func(s *Session) error { return sitetest.ErrOf(s.CommitOffsets(ctx, name, Commit{})) }},
		"DeleteOffsets": {access.Admin, func(s *Session) error { return sitetest.ErrOf(s.DeleteOffsets(ctx, name, nil)) }},
		"DeleteGroup":   {access.Admin, func(s *Session) error { return s.DeleteGroup(ctx, name) }},
	}
}

func TestListingsNeedTheViewScope(t *testing.T) {
	t.Parallel()
	s := coordinatorOf(broker.Parts{}.New(broker.RoleWriter, broker.Options{Tokens: sitetest.TeamToken("append read admin")})).as(broker.Caller{})
	_, _, lagErr := s.GroupLags(t.Context(), LagQuery{})
	for name, err := range map[string]error{"GroupLags": lagErr, "AllGroups": sitetest.ErrOf(s.AllGroups(t.Context())), "ListGroups": sitetest.ErrOf(s.ListGroups(t.Context(), nil))} {
		if !errors.Is(err, access.ErrForbidden) || errors.Is(err, access.ErrLimited) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
