package users_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
)

func TestConcurrentChangesLoseNothing(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		const changes = 60
		writers := []*writer{start(x), start(x), start(x)}
		var running sync.WaitGroup
		for i := range changes {
			running.Go(func() {
				b := reads(fmt.Sprint("\xff\x00/", i))
				created := writers[i%3].CreateACLs(t.Context(), []acl.Binding{b})[0]
				if seen, err := writers[(i+1)%3].DescribeACLs(t.Context(), everything); created != nil || !slices.Contains(seen, b) {
					t.Errorf("another writer lacks ACL %d: %v, %v", i, created, err)
				}
			})
		}
		running.Wait()
		x.Rebuild(false)
		if n := len(sitetest.Must(start(x).List(t.Context()))(t).ACLs); n != changes {
			t.Errorf("%d ACLs after a rebuild", n)
		}
	})
}

func TestIdleCostDoesNotGrow(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		var bindings []acl.Binding
		var credentials []users.CredentialChange
		for i := range 10_000 {
			bindings, credentials = append(bindings, reads(fmt.Sprint(i))), append(credentials, password(fmt.Sprint(i), "salt"))
		}
		w := newWriter(x, superuser{})
		w.create(bindings...)
		sitetest.Must(w.AlterCredentials(t.Context(), credentials[:1000]))(t)
		idle := func(tokens broker.Authorizer) int64 {
			defer newWriter(x, tokens).run().stop()
			time.Sleep(reach + time.Millisecond)
			before := x.Queries.Load() + x.Gets.Load()
			time.Sleep(time.Minute)
			return x.Queries.Load() + x.Gets.Load() - before
		}
		if without, with := idle(nil), idle(superuser{}); with > without {
			t.Errorf("%d requests with users, and %d without", with, without)
		}
		x.Rebuild(false)
		if l := sitetest.Must(start(x).List(t.Context()))(t); len(l.ACLs) != 10_000 || len(l.Users) != 1000 {
			t.Errorf("%d ACLs and %d users", len(l.ACLs), len(l.Users))
		}
	})
}

func TestRevokedAdministratorCannotUseALaggingWriter(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		a, lagging := start(x), newWriter(x, superuser{})
		admin := reads(acl.ClusterName)
		admin.Resource.Type, admin.Operation = acl.Cluster, acl.Alter
		lagging.create(admin)
		session := lagging.stack.Users.For(lagging.stack.Broker.As(broker.Caller{Principal: alice}))
		x.Must(session.CreateACLs(t.Context(), []acl.Binding{reads("t")})[0])
		if events := fmt.Sprint(sitetest.Must(x.Cat.AuditRows(t.Context(), 0, 0))(t)); !strings.Contains(events, "created by") || strings.Count(events, alice.Name) != 3 {
			t.Errorf("the events do not name Alice as an author: %s", events)
		}
		x.Must(a.deleteAll(t.Context()))
		x.Want(session.CreateACLs(t.Context(), []acl.Binding{admin})[0], access.ErrForbidden)
	})
}

func TestSecretsAreNotShown(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		c := password("alice", "secret-salt")
		sitetest.Must(start(x).AlterCredentials(t.Context(), []users.CredentialChange{c}))(t)
		events := sitetest.Must(x.Cat.AuditRows(t.Context(), 0, 0))(t)
		if e := events[len(events)-1]; e.Kind != "user-set" || e.Subject != alice.Name || e.Detail != "SCRAM-SHA-256 credential set by token root" {
			t.Errorf("event %+v", e)
		}
		body, _, err := x.Reads.ReadAll(t.Context(), lastJournalKey(x), journal.MaxRecordBytes)
		x.Must(err)
		record := sitetest.Must(journal.Decode(body))(t)
		has := func(secret []byte) bool {
			return slices.ContainsFunc(record.State, func(s journal.State) bool { return bytes.Contains(s.Value, secret) })
		}
		if !has(c.Salt) || has(c.SaltedPassword) {
			t.Error("the journal must have the salt, and not the salted password")
		}
		if record.Redact(); has(c.Salt) {
			t.Error("a redacted record has the salt")
		}
	})
}
