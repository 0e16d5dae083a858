package lag

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/groups/membership"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const first = "topics/t/0"

// prefixTokens limits each token to the streams that start with it.
type prefixTokens struct{ sitetest.TeamToken }

func (prefixTokens) Authorize(token, _ string) (r access.Rights, _ error) {
	if token != "" {
		r.Streams = access.Prefixes{token}
	}
	return r, nil
}

// process is a writer, or a reader if Writer is nil.
type process struct {
	*Monitor
	*sitetest.Writer
	x      *sitetest.Site
	ctx    context.Context
	caller *broker.Session
	topic  *topics.Session
	group  *groups.Session
}

func newProcess(x *sitetest.Site, b *broker.Broker) *process {
	t, caller := topics.New(b), b.As(broker.Caller{})
	g := groups.New(b, t)
	return &process{Monitor: New(b, g), x: x, ctx: x.T.Context(), caller: caller, topic: t.For(caller), group: g.For(caller)}
}

func startWriter(x *sitetest.Site, shards ...segment.Shard) (p *process) {
	w := x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b := sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{Tokens: prefixTokens{}}))(x.T)
		b.Serve(log, top)
		p = newProcess(x, b)
		x.Must(p.topic.Enable(p.ctx, topics.Options{Advertise: "broker.invalid:9092"}))
		return []sitetest.Task{p.topic.Run, p.group.Run}
	}, shards...)
	p.Writer = w
	return p
}

func startReader(x *sitetest.Site) *process {
	return newProcess(x, sitetest.Must(broker.New(x.Node(nil), broker.RoleReader, broker.Options{}))(x.T))
}

func withTopic(t *testing.T, partitions int32, test func(*testing.T, *sitetest.Site, *process)) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create(partitions)
		test(t, x, w)
	})
}

func (p *process) create(partitions int32) {
	sitetest.Must(p.topic.CreateTopic(p.ctx, topics.NewTopic{Name: "t", Partitions: partitions}))(p.x.T)
}

func (p *process) write(n int) { p.Write(first, localtier.AckShared, n, 10) }

func (p *process) commit(name string, offsets ...int64) {
	c := groups.Commit{Generation: -1, Offsets: make([]groups.PartitionOffset, len(offsets))}
	for i, offset := range offsets {
		c.Offsets[i].Partition, c.Offsets[i].Offset = topics.Partition{Topic: "t", Index: int32(i)}, offset
	}
	p.x.Must(errors.Join(sitetest.Must(p.group.CommitOffsets(p.ctx, name, c))(p.x.T)...))
}

// produce writes a record for each letter, with that as its key and a time in 1970.
func (p *process) produce(n txn.Number, keys string) {
	b := topic.Batch{Transaction: uint64(n), AckAll: true}
	for _, key := range []byte(keys) {
		b.Records = append(b.Records, topic.Record{Key: []byte{key}, Value: []byte("v"), Time: 1e9})
	}
	sitetest.Must(sitetest.Must(p.Log.Topics().Enqueue(p.ctx, first, "", b))(p.x.T).Wait(p.ctx))(p.x.T)
}

// want compares the lag of each partition, on this process and on a new reader, which pages.
func (p *process) want(want string) (total streamops.LagTotal) {
	p.x.T.Helper()
	for limit, on := range []*process{p, startReader(p.x)} {
		var got []string
		for q, more := (groups.LagQuery{Limit: limit}), true; more; more = q.After != "" {
			page, next, err := on.group.GroupLags(p.ctx, q)
			p.x.Must(err)
			for _, g := range page {
				got, total = append(got, g.Group), g.Total
				for _, part := range g.Partitions {
					if part.Lag == nil || part.Estimated {
						got = append(got, "?")
					} else {
						got = append(got, fmt.Sprint(*part.Lag))
					}
				}
			}
			q.After = next
		}
		if strings.Join(got, " ") != want {
			p.x.T.Fatalf("process %d reports %q, want %q", limit, got, want)
		}
	}
	return total
}

// sampled takes samples for a time, and returns the sum of the last one's series.
func (p *process) sampled(d time.Duration) (total streamops.LagTotal) {
	ctx, cancel := context.WithTimeout(p.x.Counted(), d+time.Second)
	defer cancel()
	p.x.Must(p.Run(ctx))
	for _, s := range p.Metrics().Series {
		total.Add(s.LagTotal)
	}
	return total
}

func wantAge(t *testing.T, got streamops.LagTotal, since time.Time) {
	t.Helper()
	if want := time.Since(since).Seconds(); math.Abs(got.Seconds-want) > 3 || got.Unknown > 0 { // virtual time
		t.Errorf("got %+v, want %v seconds", got, want)
	}
}

func TestDeletedRecordsDoNotCount(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, x *sitetest.Site, w *process) {
		w.write(10)
		w.write(10)
		for _, offset := range []int64{20, 15, 1} { // a reset goes before the last listing
			w.commit("g", offset)
			w.want(fmt.Sprint("g ", 20-offset))
		}
		x.Audit()
		sitetest.Must(w.topic.DeleteRecords(w.ctx, topics.Partition{Topic: "t"}, 7))(t)
		w.want("g 13")
		w.Stop()
		x.Reshard(2)
		w = startWriter(x)
		w.write(2)
		w.want("g 15")
		w.Stop()
		x.Rebuild(false)
		w = startWriter(x)
		if got := w.want("g 15"); got.Seconds < 300 {
			t.Errorf("after a rebuild: %+v", got)
		}
		sitetest.Must(w.topic.DeleteRecords(w.ctx, topics.Partition{Topic: "t"}, topics.Latest))(t)
		w.want("g 0")
		x.Must(w.topic.DeleteTopic(w.ctx, "t"))
		w.create(1)
		w.write(3)
		w.want("")
		w.commit("g", 1)
		w.want("g 2")
	})
}

func TestPartitionsWithoutACommit(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, x *sitetest.Site, w *process) {
		const topicT = "\x00\x00\x00\x00\x00\x01\x00\x01t"
		w.write(3)
		w.Write("topics/t/1", localtier.AckShared, 5, 10)
		w.commit("b", 1)
		for name, assignment := range map[string]string{"a": topicT + "\x00\x00\x00\x01\x00\x00\x00\x01", "c": ""} {
			j := sitetest.Must(w.group.JoinGroup(w.ctx, name, membership.Join{ProtocolType: membership.ConsumerType, Member: membership.Member{
				SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, Protocols: []membership.Protocol{{Name: "range", Metadata: []byte(topicT)}},
			}}))(t)
			sitetest.Must(w.group.SyncGroup(w.ctx, name, membership.Sync{
				Identity: membership.Identity{MemberID: j.MemberID}, Generation: j.Generation, Assignments: map[string][]byte{j.MemberID: []byte(assignment)},
			}))(t)
		}
		w.want("a 5 b 2 c 3 5")
		w.Stop()
		w = startWriter(x)
		time.Sleep(2 * time.Minute) // the members time out
		x.Must(w.topic.AddPartitions(w.ctx, "t", 3, false))
		w.Write("topics/t/2", localtier.AckShared, 7, 10)
		w.want("a 5 7 b 2")
		sitetest.Must(w.group.DeleteOffsets(w.ctx, "a", []topics.Partition{{Topic: "t", Index: 1}}))(t)
		w.want("b 2")
	})
}

func TestAgeIsSinceArrival(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, x *sitetest.Site, w *process) {
		w.write(5)
		w.commit("g", 5)
		sitetest.Must(w.caller.ResetCursor(w.ctx, streamops.CursorID{Stream: first, Name: "c"}, broker.Position{Pos: streamops.End}))(t)
		time.Sleep(10 * time.Minute)
		w.Write("native", localtier.AckShared, 50, 1)
		arrived := time.Now()
		w.produce(0, "a")
		wantAge(t, w.want("g 1"), arrived)
		time.Sleep(time.Minute)
		w.write(1)
		x.Audit()
		if got := w.sampled(0); got.Seconds > time.Since(arrived).Seconds() || x.Gets.Load() > 0 {
			t.Errorf("before the consumers count as stalled: %+v with %d GETs", got, x.Gets.Load())
		}
		wantAge(t, w.sampled(time.Minute), arrived)
		summary := sitetest.Must(w.Summary(w.ctx, w.caller, "", ""))(t)
		if wantAge(t, summary.Cursors, arrived); summary.Cursors != summary.Groups || summary.Total.Records != 4 {
			t.Errorf("%+v", summary)
		}
	})
}

func TestUnpublishedRecords(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		x.EnableMirror()
		w := startWriter(x)
		w.create(1)
		w.write(4)
		w.commit("a", 1)
		w.commit("b", 5)
		w.Write(first, localtier.AckMirrored, 3, 10)
		w.want("a 6 b 2")
		w.Kill()
		startReader(x).want("a 6 b 2")
		startWriter(x).want("a 6 b 2")
	})
	withTopic(t, 1, func(_ *testing.T, _ *sitetest.Site, w *process) {
		w.commit("g", 0)
		w.Write(first, localtier.AckLocal, 3, 10)
		w.want("g 0") // no consumer can fetch them yet
		w.write(1)
		w.want("g 4")
	})
}

func TestUnreadableEndIsUnknown(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, x *sitetest.Site, w *process) {
		w.commit("g", 1, 0)
		w.write(3)
		w.Kill()
		ref := sitetest.Must(x.Cat.Plan(w.ctx, catalog.PlanRequest{Stream: first}))(t).Refs[0]
		x.Bucket.Tamper(ref.Key, func(b []byte) []byte { return make([]byte, len(b)) })
		r := startReader(x)
		r.want("g ? 0")
		if got := sitetest.Must(r.Summary(x.Counted(), r.caller, "", ""))(t); got.Total.Unknown != 1 || x.Gets.Load() > 0 {
			t.Errorf("%+v with %d GETs", got, x.Gets.Load())
		}
	})
}

func TestCleanedRecordsDoNotCount(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, x *sitetest.Site, w *process) {
		x.Must(w.topic.AlterTopic(w.ctx, "t", map[string]*string{"cleanup.policy": new("compact")}, false))
		w.produce(0, "xy"+strings.Repeat("ab", 3000))
		w.commit("a", 1)
		w.commit("b", 5000)
		x.Audit()
		if got := w.sampled(time.Minute); got.Records != 5 || got.Estimated {
			t.Errorf("%+v", got)
		}
		w.want("a 3 b 2")
	})
}

func TestTransactionsAndIdleCost(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, x *sitetest.Site, w *process) {
		p := txn.Producer{Identity: txn.Identity{ID: "id"}, Timeout: time.Hour, Topics: []txn.Topic{{Name: "t", After: map[int32]segment.Pos{0: {}}}}}
		change := func(edit func(*txn.Update, *txn.Producer)) {
			x.Must(txn.Change(w.ctx, x.Cat, txn.LaneOf(p.ID), func(_ context.Context, u *txn.Update) error {
				edit(u, &p)
				u.Put(&p)
				return nil
			}))
		}
		w.write(2)
		w.commit("g", 2)
		change((*txn.Update).Begin)
		w.produce(p.Number, "abc")
		if got := w.sampled(time.Minute); got != (streamops.LagTotal{Records: 3}) {
			t.Errorf("at an open transaction: %+v", got)
		}
		change((*txn.Update).Abort)
		gets, keys := x.Gets.Load(), len(x.Bucket.Keys())
		if got := w.sampled(40 * time.Minute); got != (streamops.LagTotal{}) || x.Gets.Load() != gets || len(x.Bucket.Keys()) != keys {
			t.Errorf("after its abort: %+v, with %d GETs and %d new objects", got, x.Gets.Load()-gets, len(x.Bucket.Keys())-keys)
		}
		if n := len(sitetest.Must(w.Summary(w.ctx, w.caller, "g", ""))(t).History); n != 60 {
			t.Errorf("%d samples are kept", n)
		}
		w.write(1)
		wantAge(t, w.want("g 1"), time.Now())
	})
}

func TestSummaryKeepsToTheToken(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, x *sitetest.Site, w *process) {
		w.write(1)
		w.Write("topics/t/1", localtier.AckShared, 2, 10)
		w.Write("secret", localtier.AckShared, 4, 10)
		w.commit("g", 0, 0)
		sitetest.Must(w.caller.ResetCursor(w.ctx, streamops.CursorID{Stream: "secret", Name: "c"}, broker.Position{}))(t)
		w.sampled(0)
		for token, want := range map[string]string{"": "7 7", "topics/": "3 3", "secret": "4 4", first: "1", "none": "0"} {
			s := sitetest.Must(w.Summary(w.ctx, w.broker.As(broker.Caller{Token: token}), "", ""))(t)
			got := fmt.Sprint(s.Total.Records)
			for _, p := range s.History {
				got += fmt.Sprint(" ", p.Records)
			}
			if got != want {
				t.Errorf("token %q has the total and history %s, want %s", token, got, want)
			}
		}
		if r := sitetest.Must(x.Cat.GetState(w.ctx, streamops.LagHistoryKey))(t); strings.Contains(string(r.Value), "secret") {
			t.Errorf("the history names a stream: %s", r.Value)
		}
	})
}

func TestOneWriterExports(t *testing.T) {
	sitetest.Run(t, 2, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create(1)
		w.write(3)
		w.commit("g", 1)
		w.Stop()
		a, b := startWriter(x, 0), startWriter(x, 1)
		for _, p := range []*process{a, b} {
			go func() { _ = p.Run(p.ctx) }()
		}
		for range 100 {
			if time.Sleep(time.Second); (a.Metrics() == nil) == (b.Metrics() == nil) {
				t.Fatalf("the writers export %+v and %+v", a.Metrics(), b.Metrics())
			}
		}
		if a.Metrics() == nil {
			a, b = b, a
		}
		a.Kill()
		time.Sleep(time.Minute)
		if m := b.Metrics(); m == nil || m.Series[2].Records != 2 || !a.Metrics().Failed {
			t.Errorf("after the first lost the catalog: %+v, %+v", a.Metrics(), m)
		}
	})
}

func TestManyGroupsAndPartitions(t *testing.T) {
	withTopic(t, 10_000, func(t *testing.T, x *sitetest.Site, w *process) {
		const written, narrow = 100, 1200
		for i := range written {
			w.Write(fmt.Sprint("topics/t/", i), localtier.AckLocal, 1, 1)
		}
		x.Must(w.Log.Flush(w.ctx))
		w.commit("wide", make([]int64, 10_000)...)
		offsets := topic.Commits{TopicID: sitetest.Must(w.topic.Definition(w.ctx, "t"))(t).ID, Partitions: map[int32]topic.CommittedOffset{0: {}}}
		var changes []catalog.StateChange
		for i := range narrow {
			changes = append(changes, offsets.Put(topic.CommitKey(fmt.Sprint("\xff", i), "t")))
		}
		sitetest.Must(x.Cat.UpdateState(w.ctx, changes...))(t)
		got := w.sampled(0)
		if n := len(w.Metrics().Series); got.Records != written+narrow || n != maxSeries+2 || x.Queries.Load() > 80 || x.Gets.Load() > 0 {
			t.Errorf("%+v in %d series, with %d queries and %d GETs", got, n, x.Queries.Load(), x.Gets.Load())
		}
		if s := sitetest.Must(w.Summary(w.ctx, w.caller, "\xff999", ""))(t); s.Total.Records != 1 || len(s.History) > 0 {
			t.Errorf("a group that does not fit the history: %+v", s)
		}
	})
}

func TestDeletingOffsetsRightAfterTheLastMemberLeft(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, _ *sitetest.Site, w *process) {
		const topicT = "\x00\x00\x00\x00\x00\x01\x00\x01t"
		w.write(3)
		j := sitetest.Must(w.group.JoinGroup(w.ctx, "g", membership.Join{ProtocolType: membership.ConsumerType, Member: membership.Member{
			SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, Protocols: []membership.Protocol{{Name: "range", Metadata: []byte(topicT)}},
		}}))(t)
		sitetest.Must(w.group.SyncGroup(w.ctx, "g", membership.Sync{
			Identity: membership.Identity{MemberID: j.MemberID}, Generation: j.Generation,
			Assignments: map[string][]byte{j.MemberID: []byte(topicT + "\x00\x00\x00\x01\x00\x00\x00\x00")},
		}))(t)
		time.Sleep(time.Minute + 2*time.Second) // the member times out, and the group stays loaded
		w.want("g 3")
		sitetest.Must(w.group.DeleteOffsets(w.ctx, "g", []topics.Partition{{Topic: "t"}}))(t)
		w.want("")
	})
}
