package strandline

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A pooled producer is refused if the shard has lost its earlier appends, and recognised if an
// attempt whose result was lost is retried in the next epoch.
func TestPooledProducerAfterAGapAndAReshard(t *testing.T) {
	if testing.Short() {
		t.Skip("a reshard takes several seconds")
	}
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, dir := t.Context(), t.TempDir()
	db, err := Open(ctx, Options{Dir: dir, Shards: 1})
	check(err)
	defer func() { check(db.Close()) }()
	attempt := func(payload string, p *pooledProducer) localtier.Result {
		t.Helper()
		a := broker.Append{Stream: "s", Rows: []Record{{Payload: []byte(payload), Time: localtier.NoTime}}, Unique: true}
		res, err := db.appendPooled(ctx, db.session(ctx), a, p)
		check(err)
		return res
	}

	var first, second, afterGap, unanswered, nextEpoch pooledProducer
	attempt("first", &first)
	if attempt("second", &second); second.Name != first.Name || second.Sequence != 2 {
		t.Errorf("%+v was not reused: %+v", first, second)
	}
	chain := db.session(ctx).ChainOf("s")
	ahead := db.producers.Take(chain)
	ahead.Sequence = 8
	db.producers.Put(ahead, chain)
	attempt("after a gap", &afterGap)
	idle := db.producers.Take(chain) // a new one, if none is idle
	if id, sequence := segment.OriginalProducer(afterGap.Name, afterGap.Sequence); id != first.Name || sequence != 9 || idle.Sequence != 1 {
		t.Errorf("resumed as %+v, with %+v idle", afterGap, idle)
	}

	want := attempt("unanswered", &unanswered)
	n, err := node.Open(ctx, node.Config{Dir: dir}, node.ModeWrite)
	check(err)
	check(errors.Join((&node.Reshard{Node: n, Drain: time.Hour}).Run(ctx, node.Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = 2
		return top, nil
	}}), n.Close()))
	_, err = db.Append(ctx, "other", nil) // waits for the next epoch
	check(err)
	if got := attempt("unanswered", &unanswered); !got.Repeated || got.Epoch != want.Epoch || got.First != want.First {
		t.Errorf("the retry returned %+v, want %+v", got, want)
	}
	if attempt("next epoch", &nextEpoch); nextEpoch.Name == unanswered.Name {
		t.Errorf("%+v was reused in the next epoch", unanswered)
	}

	var stored []string
	for row, err := range db.Rows(ctx, "s", ReadOptions{}) {
		check(err)
		stored = append(stored, string(row.Payload))
	}
	if want := []string{"first", "second", "after a gap", "unanswered", "next epoch"}; !slices.Equal(stored, want) {
		t.Errorf("stored %q, want %q", stored, want)
	}
}

func TestCloseInterruptsAChangeWithAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	type key struct{}
	for name, ctx := range map[string]context.Context{
		"background": context.Background(), "cancellable": t.Context(), "detached": context.WithoutCancel(t.Context()),
	} {
		db, err := Open(ctx, Options{Dir: t.TempDir(), Shards: 1})
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan error)
		err = db.call(context.WithValue(ctx, key{}, name), operation{changes: true}, func(ctx context.Context, _ *broker.Session) error {
			go func() { closed <- db.Close() }()
			if <-ctx.Done(); ctx.Value(key{}) != name {
				t.Errorf("%s: the caller's values are missing", name)
			}
			return context.Cause(ctx)
		})
		if !errors.Is(err, ErrClosed) || !errors.Is(err, client.ErrUnknown) {
			t.Errorf("%s: got %v, want ErrClosed and ErrUnknown", name, err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	}
}

func TestOnlyChangesShareASession(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db, err := Open(ctx, Options{Dir: t.TempDir(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	shared := db.sessionFor(ctx, operation{changes: true})
	if db.sessionFor(ctx, operation{changes: true}) != shared {
		t.Error("a second change allocated a session")
	}
	if db.sessionFor(ctx, operation{}) == shared {
		t.Error("a read, which keeps state in its session, got the shared one")
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}

// CommandClient returns a client of db that reads Kafka's attributes, as the command line does.
func CommandClient(db *DB) (*client.Client, error) {
	routes := httpapi.Handler(httpapi.Deps{Broker: db.broker})
	return client.New(client.Config{
		URL: "http://" + embeddedHost, HTTP: &http.Client{Transport: transport{db, routes}}, PartitionTxn: httpapi.ExplicitTxn,
	})
}
