package broker

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// leaselessWriter holds every shard in term 1, but cannot serve it.
type leaselessWriter struct{ Writer }

func (leaselessWriter) Topics() topic.Log { return nil }

func (leaselessWriter) Term(segment.Shard) segment.Term { return 1 }

func (leaselessWriter) LocalShard(context.Context, segment.Shard) (_, _ segment.Seq, _ error) {
	return 0, 0, localtier.ErrLeaseLost
}

func (o *remoteOwner) wantOwner(t *testing.T, want string) {
	t.Helper()
	time.Sleep(latePoll)
	if _, address, local := o.broker.ShardOwner(t.Context(), 0); address != want || local != (want == "") {
		t.Fatalf("the owner is %q (local: %t), want %q", address, local, want)
	}
}

// failsWithin polls as a watch does.
func (o *remoteOwner) failsWithin(ctx context.Context, polls int, unlisted time.Duration) bool {
	for range polls {
		time.Sleep(latePoll)
		if o.broker.OwnerFailed(ctx, segment.Chain{Epoch: 1}, o.address, unlisted) {
			return true
		}
	}
	return false
}

func TestShardOwner(t *testing.T) {
	withRemoteOwner(t, "an outage changes nothing", "http://static/", func(t *testing.T, o *remoteOwner) {
		for range 100 {
			o.wantOwner(t, "http://static")
			for address, want := range map[string]bool{"http://static": true, "http://b": true, "http://c": false, "": false} {
				if o.broker.IsWriter(t.Context(), address) != want {
					t.Fatalf("IsWriter(%q) is not %t", address, want)
				}
			}
			o.outage.Store(true)
		}
	})
	withRemoteOwner(t, "a standby is a writer until a lookup shows that it has left", "http://static", func(t *testing.T, o *remoteOwner) {
		for lookup := range 3 {
			time.Sleep(latePoll)
			if !o.broker.IsWriter(t.Context(), "http://b") {
				t.Fatalf("it is forgotten after %d failed reads of the heartbeats", lookup)
			}
			o.stateFails.Store(true)
		}
		o.stateFails.Store(false)
		if _, err := o.UpdateState(t.Context(), catalog.StateChange{Key: assign.MemberPrefix + "b", Expect: catalog.AnyVersion, Delete: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(latePoll)
		if o.broker.IsWriter(t.Context(), "http://b") {
			t.Error("it may still vouch without a heartbeat")
		}
	})
	withRemoteOwner(t, "a log without a lease is local until a takeover", "http://static", func(t *testing.T, o *remoteOwner) {
		o.broker.Serve(leaselessWriter{}, catalog.Topology{Epoch: 1, Shards: 1})
		o.wantOwner(t, "")
		o.replaced.Store(true)
		before := o.broker.LastArrival()
		o.wantOwner(t, "http://c")
		noticed := time.Now()
		o.wantOwner(t, "http://c")
		if after := o.broker.LastArrival(); !before.IsZero() || !after.Equal(noticed) {
			t.Errorf("the last arrival changed from %v to %v", before, after)
		}
		if o.broker.IsWriter(t.Context(), "http://static") {
			t.Error("a replaced writer may still vouch")
		}
	})
}

func TestOnlyAnArrivingWriterCounts(t *testing.T) {
	t.Parallel()
	// Writer b always has shard 1.
	table := func(epoch segment.Epoch, term segment.Term, holder string) *ownerTable {
		first, second := segment.Chain{Epoch: epoch}, segment.Chain{Epoch: epoch, Shard: 1}
		return &ownerTable{
			read:    time.Unix(1, 0),
			terms:   map[segment.Chain]segment.Term{first: term, second: 1},
			holders: map[segment.Chain]string{first: holder, second: "b"},
		}
	}
	rejoined := table(1, 1, "a")
	rejoined.members = []string{"a"}
	for name, c := range map[string]struct {
		next *ownerTable
		want bool
	}{
		"no change":                 {table(1, 1, "a"), false},
		"an exchange or a failover": {table(1, 2, "b"), false},
		"a new writer":              {table(1, 2, "c"), true},
		"a returning heartbeat":     {rejoined, true},
		"a restart":                 {table(1, 2, "a"), true},
		"a reshard":                 {table(2, 1, "a"), true},
	} {
		c.next.noteChanges(table(1, 1, "a"))
		if got := !c.next.arrived.IsZero(); got != c.want {
			t.Errorf("%s counts as an arrival: %t", name, got)
		}
	}
}

func TestOwnerFailed(t *testing.T) {
	for address, unlisted := range map[string]time.Duration{"http://b": 0, "http://static": replacedGrace} {
		withRemoteOwner(t, "frozen", address, func(t *testing.T, o *remoteOwner) {
			if o.failsWithin(t.Context(), 100, unlisted) {
				t.Errorf("%s responds, but counts as failed", address)
			}
			o.frozen.Store(true)
			if !o.failsWithin(t.Context(), 14, unlisted) {
				t.Errorf("%s is frozen, but does not count as failed", address)
			}
		})
	}
	withRemoteOwner(t, "replaced", "http://b", func(t *testing.T, o *remoteOwner) {
		o.replaced.Store(true)
		if o.failsWithin(t.Context(), int(lateAfter/latePoll), 0) {
			t.Error("a healthy former owner cannot drain")
		}
		if !o.failsWithin(t.Context(), 1, 0) {
			t.Error("a late former owner keeps its connections")
		}
		if _, err := o.UpdateState(t.Context(), catalog.StateChange{Key: assign.MemberPrefix + "b", Expect: catalog.AnyVersion, Delete: true}); err != nil {
			t.Fatal(err)
		}
		if !o.failsWithin(t.Context(), 1, 0) {
			t.Error("it keeps them once its heartbeat is deleted")
		}
	})
}
