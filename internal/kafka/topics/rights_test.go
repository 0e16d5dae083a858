package topics

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
)

// asAlice replaces the writer's ACLs with some operations on orders.
func (w *topicWriter) asAlice(allowed ...acl.Operation) *Session {
	var all []acl.Binding
	for _, op := range allowed {
		all = append(all, sitetest.Allow(op, acl.Topic, "orders"))
	}
	w.broker.Directory().Set(sitetest.ACLs(all...))
	return w.as(broker.Caller{Principal: sitetest.Alice, Forwarding: broker.ForwardDeclined})
}

func TestACLsCauseNoQueries(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.produce(1)
		alice := w.asAlice()
		large := sitetest.ACLs(append(sitetest.UnrelatedACLs(), sitetest.Allow(acl.All, acl.Topic, "orders"))...)
		large.Credentials = map[acl.CredentialID]acl.Credential{}
		for i := range 1000 {
			large.Credentials[acl.CredentialID{User: fmt.Sprint("user", i), Mechanism: acl.SHA256}] = acl.Credential{}
		}
		w.broker.Directory().Set(large)
		for round := range 20 {
			ctx := x.Counted()
			if round == 0 { // it loads the partition
				ctx = t.Context()
			}
			batch := Produce{Topic: "orders", Batch: topic.Batch{AckAll: true, Records: []topic.Record{{}}}}
			offset := sitetest.Must(sitetest.Must(alice.Produce(ctx, batch))(t).Wait(ctx))(t)
			x.Must(fetchOne(ctx, alice, orders0, offset+1, 1<<20, 0).Err)
			batch.Topic = "secret"
			x.Want(sitetest.ErrOf(alice.Produce(ctx, batch)), access.ErrForbidden)
			x.Want(fetchOne(ctx, alice, Partition{Topic: "secret"}, 0, 1<<20, 0).Err, access.ErrForbidden)
		}
		if n := x.Queries.Load(); n != 0 {
			t.Errorf("the requests made %d queries", n)
		}
	})
}

func TestRevocationReachesFetches(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.produce(1)
		if got := fetchOne(t.Context(), w.asAlice(acl.Read), orders0, 0, 1<<20, time.Minute); got.Count != 1 {
			t.Fatalf("with the right: %+v", got)
		}
		for name, c := range map[string]struct {
			offset int64
			wait   time.Duration
		}{"an idle session": {1, 0}, "a waiting idle session": {1, time.Minute}, "a fetch that waits for more records": {0, time.Minute}} {
			alice, set := w.asAlice(acl.Read), NewFetchSession(false)
			set.Set(FetchKey{Partition: orders0}, c.offset, 1<<20)
			req := FetchRequest{Session: set, MinBytes: 1 << 20, MaxBytes: 1 << 20, Emit: func(int, *topic.Record) {}}
			set.Respond(alice.Fetch(t.Context(), req), func(int, FetchKey) {})
			results := make(chan []Fetched, 1)
			if req.MaxWait = c.wait; c.wait == 0 {
				w.asAlice()
			}
			go func() { results <- alice.Fetch(t.Context(), req) }()
			synctest.Wait()
			w.asAlice(acl.Read, acl.Write) // this change must not end the wait
			synctest.Wait()
			w.asAlice()
			if synctest.Wait(); len(results) == 0 {
				t.Errorf("%s still waits", name)
			}
			if got := <-results; len(got) != 1 || !broker.IsDenied(got[0].Err) || got[0].Count != 0 {
				t.Errorf("%s: %+v", name, got)
			}
			set.Close()
		}
	})
}

func TestPrincipalManagesATopicOnTwoWriters(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		const partitions = 8
		ctx, writers := t.Context(), []*topicWriter{x.start(0), x.start(1)}
		spec := NewTopic{Name: "orders", Partitions: partitions, Configs: map[string]string{retentionConfig: "86400000"}}
		sitetest.Must(writers[0].asAlice(acl.Create).CreateTopic(ctx, spec))(t)
		x.Must(writers[1].asAlice(acl.AlterConfigs).AlterTopic(ctx, "orders", map[string]*string{retentionConfig: nil}, false))
		for i := range int32(partitions) {
			p, stream := Partition{"orders", i}, topic.DefaultPrefix.Stream("orders", i)
			w := writers[writers[0].caller.ChainOf(stream).Shard]
			w.Write(stream, localtier.AckShared, 3, 1)
			if start, err := w.asAlice(acl.Delete).DeleteRecords(ctx, p, 1); start != 1 || err != nil {
				t.Fatalf("partition %d starts at %d: %v", i, start, err)
			}
			if got := fetchOne(ctx, w.asAlice(acl.Read), p, 1, 1<<20, 0); got.Count != 2 {
				t.Fatalf("partition %d: %+v", i, got)
			}
			sitetest.Must(w.asAlice(acl.Delete).DeleteRecords(ctx, p, Latest))(t)
		}
		x.Must(writers[0].asAlice(acl.Delete).DeleteTopic(ctx, "orders"))
		named := map[string]bool{}
		for _, e := range sitetest.Must(x.Cat.AuditRows(ctx, 0, 100))(t) {
			if strings.HasSuffix(e.Detail, " by "+sitetest.Alice.Name) {
				named[e.Kind] = true
			}
		}
		if !named["topic-create"] || !named["trim"] || !named["topic-delete"] {
			t.Errorf("only the events %v name the principal", named)
		}
	})
}
