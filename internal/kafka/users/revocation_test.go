package users_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/users"
)

// reach is the promised time in which a change reaches every writer. These tests run in virtual time.
const reach = 5 * time.Second

type revocation func(*writer, context.Context) error

// eachRevocation runs a scenario with two writers that admit Alice.
func eachRevocation(t *testing.T, scenario func(x *sitetest.Site, a, b *writer, revoke revocation)) {
	alter := func(c users.CredentialChange) revocation {
		return func(w *writer, ctx context.Context) error {
			return sitetest.ErrOf(w.AlterCredentials(ctx, []users.CredentialChange{c}))
		}
	}
	deny := reads("*")
	deny.Permission = acl.Deny
	for name, revoke := range map[string]revocation{
		"deleted allow": (*writer).deleteAll,
		"new deny":      func(w *writer, ctx context.Context) error { return w.CreateACLs(ctx, []acl.Binding{deny})[0] },
		"deleted user":  alter(users.CredentialChange{CredentialID: password("alice", "").CredentialID, Delete: true}),
		"new password":  alter(password("alice", "new")),
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
				a, b := start(x), start(x)
				a.grant()
				a.expect(admitted)
				time.Sleep(reach)
				b.expect(admitted)
				scenario(x, a, b, revoke)
			})
		})
	}
}

func TestRevocationSurvivesLostCommitsAndRebuilds(t *testing.T) {
	eachRevocation(t, func(x *sitetest.Site, a, b *writer, revoke revocation) {
		restore := backUp(x)
		x.Must(revoke(a, x.T.Context()))
		a.expect(refused)
		time.Sleep(reach)
		b.expect(refused)

		restore()
		time.Sleep(reach)
		for _, w := range []*writer{a, b, start(x)} {
			w.expect(retries)
			x.Want(sitetest.ErrOf(w.List(x.T.Context())), catalog.ErrRolledBack)
		}
		for range 2 {
			x.Rebuild(false)
			start(x).expect(refused)
		}
	})
}

func TestRebuildKeepsRights(t *testing.T) {
	sitetest.Run(t, 1, func(_ *testing.T, x *sitetest.Site) {
		start(x).grant()
		x.Rebuild(false)
		start(x).expect(admitted)
	})
}

func TestRetryJournalsAnUnfinishedRevocation(t *testing.T) {
	for failFrom := 1; failFrom <= 4; failFrom++ {
		t.Run(fmt.Sprint("write ", failFrom), func(t *testing.T) {
			eachRevocation(t, func(x *sitetest.Site, a, b *writer, revoke revocation) {
				writes := 0
				x.Want(revoke(a, context.WithValue(x.T.Context(), afterCommitKey{}, func() error {
					if writes++; writes < failFrom {
						return nil
					}
					return catalog.ErrAmbiguous
				})), catalog.ErrAmbiguous)
				x.Must(revoke(b, x.T.Context()))
				x.Rebuild(false)
				start(x).expect(refused)
			})
		})
	}
}

func TestRevocationLostBeforeItsEntryIsNotAcknowledged(t *testing.T) {
	eachRevocation(t, func(x *sitetest.Site, a, b *writer, revoke revocation) {
		restore, failedOver := backUp(x), false
		x.Want(revoke(a, context.WithValue(x.T.Context(), afterCommitKey{}, func() error {
			if !failedOver {
				failedOver = true
				restore()
				b.grant() // it gives the same records higher versions
			}
			return nil
		})), catalog.ErrAmbiguous)
	})
}

func TestJournalGapSuspendsPrincipals(t *testing.T) {
	eachRevocation(t, func(x *sitetest.Site, a, _ *writer, revoke revocation) {
		ctx := x.T.Context()
		x.Must(revoke(a, ctx))
		sitetest.Must(x.Reads.Delete(ctx, []string{lastJournalKey(x)}))(x.T)
		x.Rebuild(false)
		x.Rebuild(false) // it finds no gap
		w := start(x)
		w.expect(retries)
		x.Must(revoke(w, ctx))
		w.expect(retries)
		sitetest.Must(w.stack.Broker.Parts().Streams.ConfirmRules(ctx))(x.T)
		time.Sleep(reach)
		w.expect(refused)
	})
}

func TestCutOffWriterKeepsItsRulesUntilTheyChange(t *testing.T) {
	eachRevocation(t, func(x *sitetest.Site, a, b *writer, revoke revocation) {
		b.cutOff.Store(true)
		x.Must(x.Node(nil).MaintainJournal(x.T.Context())) // this entry repeats the loaded revision
		time.Sleep(time.Minute)
		b.expect(admitted)
		x.Must(revoke(a, x.T.Context()))
		time.Sleep(reach)
		b.expect(retries)
		b.cutOff.Store(false)
		time.Sleep(reach)
		b.expect(refused)
	})
}
