package broker

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/memory"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/limittest"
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

func TestTimeLimitOfAFollowersPoll(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		b := forwardingBroker(t, c)
		defer b.tips.hold("chain")()
		_, err := b.tips.get(t.Context(), "chain", 0, func(ctx context.Context) (tip, error) { return tip{}, wakeup.Sleep(ctx, c.Takes) })
		return err == nil
	})
}
