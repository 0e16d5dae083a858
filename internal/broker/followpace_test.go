package broker_test

import (
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

// startWriter starts a writer of all shards with a broker.
func startWriter(x *sitetest.Site, o broker.Options) (w *sitetest.Writer, b *broker.Broker) {
	w = x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		b = sitetest.Must(broker.New(n, broker.RoleWriter, o))(x.T)
		b.Serve(log, top)
		return nil
	})
	return w, b
}

// countingSink counts the rows and flushes of any number of followers.
type countingSink struct{ rows, flushes atomic.Int64 }

func (*countingSink) Format() feed.Format {
	return feed.Format{Name: "bytes", Append: func(buf []byte, _ *broker.Row) []byte { return append(buf, 0) }}
}

func (*countingSink) Start(broker.Start) {}
func (*countingSink) Heartbeat() error   { return nil }

func (s *countingSink) Row(*broker.Row) error {
	s.rows.Add(1)
	return nil
}

func (s *countingSink) Shared(rows feed.Encoded) error {
	s.rows.Add(int64(len(rows.Bytes())))
	return nil
}

func (s *countingSink) Flush() error {
	s.flushes.Add(1)
	return nil
}

func follow(t *testing.T, b *broker.Broker, stream string, followers int) *countingSink {
	sink := new(countingSink)
	for range followers {
		go func() { _ = b.As(broker.Caller{}).Follow(t.Context(), stream, broker.Range{}, sink) }() // the test's end cancels it
	}
	synctest.Wait()
	sink.flushes.Store(0)
	return sink
}

// oneFollowerRemote reads from an owner, which sends each row at once.
type oneFollowerRemote struct {
	broker.Remote
	owner *broker.Broker
}

type upstream struct {
	start broker.Start
	next  func() (broker.Row, error, bool)
	stop  func()
}

func (oneFollowerRemote) Responds(context.Context, string) bool { return true }

func (r oneFollowerRemote) Read(ctx context.Context, _ string, _ broker.Caller, read broker.RemoteRead) (broker.Upstream, error) {
	session := r.owner.As(broker.Caller{})
	up := &upstream{start: broker.Start{Origin: session.Origin(ctx, read.Stream)}}
	up.next, up.stop = iter.Pull2(session.FollowRows(ctx, read.Stream, read.Range, func(broker.Start) {}))
	return up, nil
}

func (u *upstream) Start() broker.Start { return u.start }
func (u *upstream) Buffered() bool      { return false }
func (u *upstream) Close()              { u.stop() }

func (u *upstream) Next() (broker.Row, error) {
	row, err, _ := u.next() // a follow ends with an error
	return row, err
}

// atOwnerAndRelay runs a test for followers at a shard's owner, and for those at another writer.
func atOwnerAndRelay(t *testing.T, test func(*testing.T, *sitetest.Writer, *broker.Broker)) {
	t.Run("owner", func(t *testing.T) {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			w, owner := startWriter(x, broker.Options{})
			test(t, w, owner)
		})
	})
	t.Run("relay", func(t *testing.T) {
		sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
			w, owner := startWriter(x, broker.Options{})
			relay := sitetest.Must(broker.New(x.Node(nil), broker.RoleWriter, broker.Options{Remote: oneFollowerRemote{owner: owner}}))(t)
			relay.Serve(nil, x.Newest())
			test(t, w, relay)
		})
	})
}

func TestBusyFollowerGetsEachRowAtOnce(t *testing.T) {
	atOwnerAndRelay(t, func(t *testing.T, w *sitetest.Writer, b *broker.Broker) {
		sink := follow(t, b, "s", 1)
		for appended := int64(1); appended <= 100; appended++ {
			time.Sleep(2 * time.Millisecond)
			w.Write("s", localtier.AckLocal, 1, 8)
			synctest.Wait()
			if got := sink.rows.Load(); got != appended {
				t.Fatalf("the follower has %d of %d rows", got, appended)
			}
		}
	})
}

func TestManyFollowersGetSeveralCommitsPerDelivery(t *testing.T) {
	const followers, appends, perDelivery = 100, 200, 20
	atOwnerAndRelay(t, func(t *testing.T, w *sitetest.Writer, b *broker.Broker) {
		sink := follow(t, b, "s", followers)
		for range appends {
			time.Sleep(time.Millisecond)
			w.Write("s", localtier.AckLocal, 1, 8)
		}
		time.Sleep(perDelivery * time.Millisecond)
		synctest.Wait()
		if got := sink.rows.Load(); got != followers*appends {
			t.Errorf("%d rows were delivered, want %d", got, followers*appends)
		}
		if got, most := sink.flushes.Load()/followers, int64(appends/perDelivery+3); got > most {
			t.Errorf("%d deliveries per follower, want at most %d", got, most)
		}
	})
}
