package users_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing/synctest"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/segment"
)

type superuser struct{}

func (superuser) Authorize(_, _ string) (access.Rights, error) {
	return access.Rights{Name: "root"}, nil
}

func (superuser) NoteRefusal(_, _, _ string) {}

// writer has the services of a writer without shards, and the superuser's session.
type writer struct {
	*users.Session
	x      *sitetest.Site
	stack  *stack.Stack
	cutOff atomic.Bool
	stop   func()
}

// afterCommitKey is the context key of a function that follows each write to the catalog, and can fail it.
type afterCommitKey struct{}

func newWriter(x *sitetest.Site, tokens broker.Authorizer) *writer {
	w := &writer{x: x}
	n := x.Node(nil)
	n.Catalog = journal.New(verbs.Around(x.Cat, w.intercept), x.Classes).Catalog()
	b := sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{Tokens: tokens}))(x.T)
	x.Must(b.Refresh(x.T.Context()))
	w.stack = stack.New(b)
	w.Session = w.stack.Users.For(b.As(broker.Caller{}))
	return w
}

func (w *writer) intercept(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
	w.x.Queries.Add(1)
	if w.cutOff.Load() {
		return catalog.ErrUnavailable
	}
	err := do(ctx)
	if hook, ok := ctx.Value(afterCommitKey{}).(func() error); ok && v.Mutates && err == nil {
		return hook()
	}
	return err
}

func (w *writer) run() *writer {
	w.x.Must(w.stack.Topics.Enable(w.x.T.Context(), topics.Options{Advertise: "writer.invalid:9092"}))
	ctx, cancel := context.WithCancel(w.x.Counted())
	var running sync.WaitGroup
	running.Go(func() { _ = w.stack.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
	w.x.T.Cleanup(w.stop)
	synctest.Wait()
	return w
}

func start(x *sitetest.Site) *writer { return newWriter(x, superuser{}).run() }

var (
	alice      = acl.Principal{Name: "User:alice", Host: "127.0.0.1"}
	everything = acl.Filter{Type: acl.Any, Pattern: acl.Any, Operation: acl.Any, Permission: acl.Any}
)

func reads(topic string) acl.Binding {
	return acl.Binding{Resource: acl.Resource{Type: acl.Topic, Name: topic}, Pattern: acl.Literal, Principal: alice.Name, Host: "*", Operation: acl.Read, Permission: acl.Allow}
}

func password(user, salt string) users.CredentialChange {
	return users.CredentialChange{CredentialID: acl.CredentialID{User: user, Mechanism: acl.SHA256}, Iterations: 4096, Salt: []byte(salt), SaltedPassword: []byte("salted-password")}
}

func (w *writer) create(bindings ...acl.Binding) {
	w.x.T.Helper()
	w.x.Must(errors.Join(w.CreateACLs(w.x.T.Context(), bindings)...))
}

func (w *writer) deleteAll(ctx context.Context) error {
	return sitetest.ErrOf(w.DeleteACLs(ctx, []acl.Filter{everything}, func([]acl.Binding) error { return nil }))
}

// grant lets Alice log in with the salt "old", and read the topic "t".
func (w *writer) grant() {
	w.create(reads("t"))
	sitetest.Must(w.AlterCredentials(w.x.T.Context(), []users.CredentialChange{password("alice", "old")}))(w.x.T)
}

type verdict string

const (
	admitted verdict = "admitted"
	refused  verdict = "refused"
	retries  verdict = "told to retry"
)

// expect checks what happens if Alice uses what grant gave her.
func (w *writer) expect(want verdict) {
	w.x.T.Helper()
	got := refused
	if s := w.stack.Broker.Directory().Current(); s == nil {
		got = retries
	} else if string(s.Credentials[password("alice", "").CredentialID].Salt) == "old" && s.Rules.Allows(alice, acl.Read, reads("t").Resource) {
		got = admitted
	}
	if got != want {
		w.x.T.Fatalf("Alice is %s, and should be %s", got, want)
	}
}

// backUp returns a function that makes the catalog lose all later commits.
func backUp(x *sitetest.Site) (restore func()) {
	cat, _ := x.Cat.(*memory.Catalog)
	snapshot := cat.Snapshot()
	return func() { cat.Restore(snapshot) }
}

func lastJournalKey(x *sitetest.Site) (key string) {
	for info, err := range x.Reads.List(x.T.Context(), segment.JournalPrefix, "") {
		x.Must(err)
		key = max(key, info.Key)
	}
	return key
}
