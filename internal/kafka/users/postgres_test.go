package users_test

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/node"
)

func TestPostgresRestoreBringsNoRightBack(t *testing.T) {
	const database, changes = "users", 40
	ctx, x, server := t.Context(), &sitetest.Site{T: t}, pgserver.Start(t, pgserver.Options{})
	x.Must(server.Recreate(ctx, database))
	cfg := node.Config{Catalog: pgserver.DSN(database, server), MaxConns: 4, Stores: []string{"standard=file://" + t.TempDir()}, Logger: slog.New(slog.DiscardHandler)}
	open := func() (*writer, *acl.Directory) {
		n := sitetest.Must(node.Open(ctx, cfg, node.ModeCreate))(t)
		t.Cleanup(func() { x.Must(n.Close()) })
		sitetest.Must(n.Bootstrap(ctx, 1))(t)
		b := sitetest.Must(broker.New(n, broker.RoleCommand, broker.Options{Tokens: superuser{}}))(t)
		return &writer{x: x, Session: users.New(b).For(b.As(broker.Caller{}))}, b.Directory()
	}
	a, enforced := open()
	b, _ := open()
	eventsBefore := sitetest.Must(server.TableRows(ctx, database, "audit"))(t)
	var running sync.WaitGroup
	for i := range changes {
		running.Go(func() {
			binding := reads(fmt.Sprint("\xff\x00", i))
			binding.Principal += "\xff\x00"
			if err := []*writer{a, b}[i%2].CreateACLs(ctx, []acl.Binding{binding})[0]; err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	events := sitetest.Must(server.TableRows(ctx, database, "audit"))(t) - eventsBefore
	if n := len(sitetest.Must(b.List(ctx))(t).ACLs); n != changes || events != changes {
		t.Fatalf("%d ACLs and %d events", n, events)
	}

	x.Must(server.Backup(ctx, database))
	x.Must(a.deleteAll(ctx))
	x.Must(server.Restore(ctx, database))
	x.Want(sitetest.ErrOf(a.List(ctx)), catalog.ErrRolledBack)
	if enforced.Current() != nil {
		t.Error("the rules of a stale catalog are in effect")
	}
	x.Want(sitetest.ErrOf(node.Open(ctx, cfg, node.ModeCreate)), catalog.ErrRolledBack)
}
