package broker

import (
	"context"
	"errors"
	"iter"
	"net"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// forwardingBroker owns no shard.
func forwardingBroker(t *testing.T, c *limittest.Case) *Broker {
	owner := &remoteOwner{Catalog: memory.New(memory.Options{}), address: "http://b"}
	if _, err := owner.Init(t.Context(), segment.UUID{1}); err != nil {
		t.Fatal(err)
	}
	b := Parts{Catalog: c.Catalog(owner), Classes: c.Classes(t)}.New(RoleWriter, Options{Remote: owner})
	b.Serve(nil, catalog.Topology{Epoch: 1, Shards: 1})
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lookups and probes end
	return b
}

func TestTimeLimitOfAHeldRequest(t *testing.T) {
	limittest.Limit{Usual: 8 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		began := time.Now()
		err := b.As(Caller{}).Deliver(t.Context(), Delivery{
			Chain: func(s *Session) segment.Chain { return s.ChainOf("s") },
			Remote: func(_ context.Context, owner string) error {
				if time.Since(began) < c.Takes {
					return &UnreachableError{Owner: owner, Cause: net.ErrClosed}
				}
				return nil
			},
		})
		return err == nil
	})
}

func TestTimeLimitOfAFirstLookupOfOwners(t *testing.T) {
	limittest.Limit{Usual: 8 * time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		c.Stall()
		_, err := b.peers.owner(t.Context(), segment.Chain{Epoch: 1}, ownerTTL)
		return err == nil
	})
}

func TestTimeLimitOfARepeatedLookupOfOwners(t *testing.T) {
	limittest.Limit{Usual: 2 * time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		for range 2 {
			if owner, err := b.peers.owner(t.Context(), segment.Chain{Epoch: 1}, 0); owner != "http://b" {
				t.Fatalf("the owner is %q: %v", owner, err)
			}
			c.Stall()
		}
		return !b.peers.owners.Load().failed
	})
}

// movingOwner does not have its shard until a given time. Then it responds with errArrived.
type movingOwner struct {
	*remoteOwner
	until   time.Time
	arrived bool
}

var errArrived = errors.New("the request has reached the shard")

func (o *movingOwner) DeletePrefix(context.Context, string, Caller, PrefixDelete) (PrefixDeleted, error) {
	if time.Now().Before(o.until) {
		return PrefixDeleted{}, nil
	}
	return PrefixDeleted{}, errArrived
}

func (o *movingOwner) Read(context.Context, string, Caller, RemoteRead) (Upstream, error) {
	if time.Now().Before(o.until) {
		return nil, localtier.ErrNotOwner
	}
	o.arrived = true
	return nil, errArrived
}

func TestTimeLimitOfAPrefixDeletesWaitForOwners(t *testing.T) {
	limittest.Limit{Usual: 8 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		owner := &movingOwner{remoteOwner: b.peers.remote.(*remoteOwner), until: time.Now().Add(c.Takes)}
		b.peers.remote, b.trimmer = owner, struct{ Trimmer }{}
		_, err := b.As(Caller{}).deleteWholePrefix(t.Context(), PrefixDelete{Prefix: "logs/"})
		if errors.Is(err, errArrived) {
			return true
		}
		if _, unreachable := errors.AsType[*UnreachableError](err); !unreachable {
			t.Errorf("got %v, want an unreachable owner", err)
		}
		return false
	})
}

var localWriter = segment.UUID{2}

func (o *movingOwner) Chain(ctx context.Context, _ segment.Chain) (catalog.ChainRow, error) {
	rows, err := o.Chains(ctx)
	rows[0].Owner = localWriter
	return rows[0], err
}

type nothingPublished struct{ Reader }

func (nothingPublished) ScanWithin(context.Context, segment.Chain, segment.Seq, coldload.Bounds) iter.Seq2[coldload.ShardRow, error] {
	return func(func(coldload.ShardRow, error) bool) {}
}

func TestTimeLimitOfAPrefixReadsWaitForOwners(t *testing.T) {
	limittest.Limit{Usual: 8 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		owner := &movingOwner{remoteOwner: b.peers.remote.(*remoteOwner), until: time.Now().Add(c.Takes)}
		b.peers.remote, b.catalog, b.reader = owner, c.Catalog(owner), nothingPublished{}
		if _, err := b.catalog.UpdateState(t.Context(), stranded.Holder{Epoch: 1, Writer: localWriter}.Mark()); err != nil {
			t.Fatal(err)
		}
		b.rows = b.newRowReader()
		r := &prefixRead{view: b.As(Caller{}).view(), chain: segment.Chain{Epoch: 1}}
		if err := r.readRecent(t.Context(), 1); err != nil || len(r.missingOwners.Shards) != 1 {
			t.Errorf("skipped the shards %v: %v", r.missingOwners.Shards, err)
		}
		return owner.arrived
	})
}
